// Reads valid JSON one level at a time. Keys, strings and numbers remain the server's text: `JSON.parse` would round numbers, reorder
// keys and drop repeated ones.

export interface Member {
  /** With its quotes; absent in an array. */
  key?: string;
  value: string;
}

export function isContainer(json: string): boolean {
  return /^\s*[[{]/.test(json);
}

/** The members of an object, or the elements of an array. */
export function members(container: string): Member[] {
  const found: Member[] = [];
  let [depth, start] = [0, 0];
  let key: string | undefined;
  const cut = (end: number): string => {
    const text = container.slice(start, end).trim();
    start = end + 1;
    return text;
  };
  for (let at = 0; at < container.length; at++) {
    const char = container[at];
    if (char === '"') at = closingQuote(container, at);
    else if (char === '[' || char === '{') {
      if (++depth === 1) start = at + 1;
    } else if (char === ':' && depth === 1) key = cut(at);
    else if (char === ',' ? depth === 1 : (char === ']' || char === '}') && --depth === 0) {
      const value = cut(at);
      if (value) found.push({ key, value });
    }
  }
  return found;
}

function closingQuote(json: string, opening: number): number {
  let at = opening + 1;
  while (at < json.length && json[at] !== '"') at += json[at] === '\\' ? 2 : 1;
  return at;
}

/** Returns why the text is not JSON, or an empty text. The parsed value is not used. */
export function syntaxError(text: string): string {
  try {
    JSON.parse(text);
    return '';
  } catch (error) {
    return error instanceof Error ? error.message : String(error);
  }
}

export function indented(json: string, margin = ''): string {
  const [text, inner] = [json.trim(), `${margin}  `];
  const all = isContainer(text) ? members(text) : [];
  const lines = all.map(({ key, value }) => `${inner}${key ? `${key}: ` : ''}${indented(value, inner)}`);
  return lines.length ? `${text[0]}\n${lines.join(',\n')}\n${margin}${text.at(-1)}` : text;
}
