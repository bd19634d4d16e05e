// Formats a script. The formatter has a lexer of its own, so its output counts only if ours finds the same tokens in it.

import { formatDialect, postgresql } from 'sql-formatter';
import { split, tokens } from './split';

/** Adjacent tokens of one of these classes are a single token for the server. */
const CLASSES = [/^[\w'"$.\u0080-\uffff]/, /^[-+*/<>=~!@#%^&|`?:]/];
/** As in `a=-1`, a sign is no part of an operator that has only these characters. */
const ENDS_BEFORE_SIGN = /^[-+*/<>=]+$/;

function significant(sql: string): string {
  const found: string[] = [];
  let end = -1;
  for (const { token, from, to } of tokens(sql)) {
    const [last, text] = [found.at(-1) ?? '', /['"$]/.test(token) ? sql.slice(from, to) : token];
    const isJoined = from === end && CLASSES.some((it) => it.test(last) && it.test(text));
    const continuesString = last.endsWith("'") && text.startsWith("'") && sql.slice(end, from).includes('\n');
    if (continuesString || (isJoined && !(/^[-+]$/.test(text) && ENDS_BEFORE_SIGN.test(last))))
      found[found.length - 1] += text;
    else found.push(text);
    end = to;
  }
  return JSON.stringify(found);
}

function formatStatement(sql: string): string | undefined {
  try {
    const formatted = formatDialect(sql, { dialect: postgresql, keywordCase: 'upper' });
    return significant(formatted) === significant(sql) ? formatted : undefined;
  } catch {
    return undefined;
  }
}

/** `skipped` counts the statements that the formatter cannot handle, which stay as they are. */
export function format(script: string): { text: string; skipped: number } {
  let [text, end, skipped] = ['', 0, 0];
  for (const statement of split(script)) {
    const formatted = formatStatement(statement.text);
    if (!formatted) skipped += 1;
    text += script.slice(end, statement.from).replace(/^\s*;\s*$/, ';\n\n') + (formatted ?? statement.text);
    end = statement.from + statement.text.length;
  }
  return { text: text + script.slice(end), skipped };
}
