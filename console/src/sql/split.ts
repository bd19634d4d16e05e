// Splits a script into statements, by the lexical rules that psql uses.

export interface Statement {
  text: string;
  /** Offset in the script. */
  from: number;
  /** The highest `$n`. */
  parameters: number;
}

const LETTER = 'A-Za-z_\\u0080-\\uffff';
const TOKEN = new RegExp(
  [
    '\\s+',
    '--[^\\n\\r]*',
    '/\\*',
    "[eE]'(?:[^'\\\\]+|\\\\[^]|'')*'?",
    "'[^']*'?",
    '"[^"]*"?',
    `\\$(?:[${LETTER}][${LETTER}\\d]*)?\\$`,
    '\\$\\d+',
    `[${LETTER}][${LETTER}\\d$]*`,
    '[^]',
  ].join('|'),
  'y',
);
const ROUTINE = /^create (or replace )?(function|procedure) /;
/** Their `$n` refer to their own parameters. */
const DEFINITION = /^(create|prepare) /;

/** The tokens without whitespace and comments. A dollar-quoted string is represented by its delimiter. */
export function* tokens(script: string): Generator<{ token: string; from: number; to: number }> {
  for (let from = 0, to; from < script.length; from = to) {
    TOKEN.lastIndex = from;
    const token = TOKEN.exec(script)?.[0] ?? script[from];
    to = from + token.length;
    if (token === '/*') to = commentEnd(script, to);
    else if (!/^(\s|--)/.test(token)) {
      if (/^\$.*\$$/.test(token)) {
        const close = script.indexOf(token, to);
        to = close < 0 ? script.length : close + token.length;
      }
      yield { token: token.toLowerCase(), from, to };
    }
  }
}

function commentEnd(script: string, from: number): number {
  const marks = /\/\*|\*\//g;
  marks.lastIndex = from;
  for (let depth = 1, mark; (mark = marks.exec(script));) {
    depth += mark[0] === '/*' ? 1 : -1;
    if (depth === 0) return marks.lastIndex;
  }
  return script.length;
}

export function split(script: string): Statement[] {
  const statements: Statement[] = [];
  let open: { from: number; to: number; head: string; depth: number; parameters: number } | undefined;
  const close = (): void => {
    if (!open) return;
    const parameters = DEFINITION.test(open.head) ? 0 : open.parameters;
    statements.push({ text: script.slice(open.from, open.to), from: open.from, parameters });
    open = undefined;
  };
  for (const { token, from, to } of tokens(script)) {
    if (token === ';' && !open?.depth) {
      close();
      continue;
    }
    open ??= { from, to, head: '', depth: 0, parameters: 0 };
    open.to = to;
    if (open.head.length < 32) open.head += `${token} `;
    // BEGIN ATOMIC bodies contain semicolons.
    const isRoutine = ROUTINE.test(open.head);
    if (token === '(' || (isRoutine && (token === 'begin' || token === 'case'))) open.depth += 1;
    else if (open.depth && (token === ')' || (isRoutine && token === 'end'))) open.depth -= 1;
    else if (/^\$\d{1,3}$/.test(token)) open.parameters = Math.max(open.parameters, Number(token.slice(1)));
  }
  close();
  return statements;
}

/**
 * The statement that the cursor belongs to. A statement has the rest of the line on which it ends, and the comments and blank lines
 * above it. The last one also has the blank lines below it.
 */
export function statementAt(script: string, cursor: number): Statement | undefined {
  const all = split(script);
  const at = all.findLastIndex(({ from }) => from <= cursor);
  const [before, next] = [all[at], all.at(at + 1)];
  if (!before) return next;
  const textEnd = before.from + before.text.length;
  const end = textEnd + (tokens(script.slice(textEnd, next?.from)).next().value?.to ?? 0);
  const lineEnd = `${script}\n`.indexOf('\n', end);
  if (cursor <= (next && next.from < lineEnd ? end : lineEnd)) return before;
  return next ?? (script.slice(lineEnd).trim() ? undefined : before);
}

export function controlsTransaction(statement: Pick<Statement, 'text'>): boolean {
  const words = [...tokens(statement.text)].slice(0, 2).map(({ token }) => token);
  return /^(begin|start|commit|end|rollback|abort|prepare transaction)\b/.test(words.join(' '));
}
