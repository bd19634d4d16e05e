// Reads pasted numbers by the rules of the import (`client/transfer/src/value/number.rs`). The server would store `1,50` as 150 in `money`.

import type { Value } from '../../api/session';

type Mark = '.' | ',';
type Column = Record<'name' | 'base', string>;

const MARKS: Mark[] = ['.', ','];
const CURRENCY = /^[$€£¥₹₩]|[$€£¥₹₩]$/;
const WHOLE = /^(\d*|[1-9]\d{0,2}([,. '])\d{3}(\2\d{3})*|[1-9]\d?(,\d\d)*,\d{3})$/;

function unsigned(text: string): [sign: string, rest: string] {
  const negative = /^\((.*)\)$|^-(.*)|(.*)-$/.exec(text);
  if (negative) return ['-', negative[1] ?? negative[2] ?? negative[3]];
  return text.startsWith('+') ? ['+', text.slice(1)] : ['', text];
}

/** Returns the number in SQL's spelling, if the text is one with this decimal mark. */
export function readNumber(text: string, mark: Mark): string | undefined {
  const [outer, rest] = unsigned(text.normalize('NFKC').replace('\u2212', '-').replaceAll('\u2019', "'").trim());
  const [inner, bare] = CURRENCY.test(rest) ? unsigned(rest.replace(CURRENCY, '').trim()) : ['', rest];
  const [, whole, decimals, exponent = ''] =
    new RegExp(`^([^${mark}e]*)(?:[${mark}](\\d+))?(e[-+]?\\d{1,3})?$`, 'i').exec(bare) ?? [];
  if ((outer && inner) || !(whole || decimals) || !WHOLE.test(whole)) return undefined;
  return `${outer + inner === '-' ? '-' : ''}${whole.replace(/\D/g, '') || '0'}${decimals ? `.${decimals}` : ''}${exponent}`;
}

/** The marks with which all numbers among the texts can be read. */
function marksOf(texts: string[]): Mark[] {
  const numbers = texts.filter((text) => MARKS.some((mark) => readNumber(text, mark)));
  return MARKS.filter((mark) => numbers.every((text) => readNumber(text, mark)));
}

function read(text: string, marks: Mark[], { name, base }: Column): string {
  const readings = new Set(marks.map((mark) => readNumber(text, mark)));
  const [number, other] = readings;
  if (!marks.length) throw new Error(`The numbers for ${name} have both decimal points and decimal commas.`);
  if (other)
    throw new Error(
      `${text} for ${name} can mean ${number} or ${other}. Type it, or paste into Import, which has an option for the decimal mark.`,
    );
  if (!number && base === 'money') throw new Error(`${text} for ${name} is not a number.`);
  return number ?? text;
}

/**
 * Rewrites the cells of numeric columns in SQL's spelling. A column whose own values are ambiguous follows the others if they agree.
 * Cells that come from a grid (`isExact`) have decimal points unless they show otherwise.
 */
export function readNumbers(rows: Value[][], columns: Column[], isExact: boolean): Value[][] {
  const own = columns.map(({ base }, at) =>
    /^(int\d|float\d|numeric|money)$/.test(base) ? marksOf(rows.flatMap((row) => row[at] ?? [])) : undefined,
  );
  const shown = MARKS.filter((mark) => own.some((marks) => marks?.join() === mark));
  const fallback: Mark[] = isExact ? ['.'] : shown.length === 1 ? shown : MARKS;
  const marks = own.map((marks) => (marks?.length === MARKS.length ? fallback : marks));
  return rows.map((row) => row.map((text, at) => (text && marks[at] ? read(text, marks[at], columns[at]) : text)));
}
