// Summarizes a column of a result. Values count as equal if they print alike.

import type { Value } from '../../api/session';
import { nextTask } from '../../ui/task';

export interface ColumnProfile {
  nulls: number;
  distinct: number;
  /** One of the most frequent values, if any repeats. */
  mode?: { value: string; count: number };
  /** Of numbers. */
  min?: string;
  max?: string;
}

const ROWS_PER_TASK = 10_000;

export async function profile(rows: Value[][], column: number, isNumber: boolean): Promise<ColumnProfile> {
  const counts = new Map<string, number>();
  const found: ColumnProfile = { nulls: 0, distinct: 0 };
  for (let at = 0; at < rows.length; at++) {
    if (at % ROWS_PER_TASK === 0) await nextTask();
    const value = rows[at][column];
    if (value === null) {
      found.nulls += 1;
      continue;
    }
    const count = (counts.get(value) ?? 0) + 1;
    counts.set(value, count);
    if (count > (found.mode?.count ?? 1)) found.mode = { value, count };
    if (!isNumber || count > 1) continue;
    if (!found.min || isLess(value, found.min)) found.min = value;
    if (!found.max || isLess(found.max, value)) found.max = value;
  }
  return { ...found, distinct: counts.size };
}

/** PostgreSQL's order, in which NaN is last. Rounding keeps the order, so only numbers that round alike need their digits. */
function isLess(a: string, b: string): boolean {
  if (a === 'NaN' || b === 'NaN') return a !== 'NaN';
  const [left, right] = [Number(a), Number(b)];
  if (left !== right) return left < right;
  // A long `numeric` rounds to infinity.
  if (a.endsWith('Infinity') || b.endsWith('Infinity')) return a !== b && (a === '-Infinity' || b === 'Infinity');
  const scale = Math.max(a.length, b.length);
  const scaled = (text: string): bigint => {
    const [whole, fraction = ''] = text.split('.');
    return BigInt(whole + fraction.padEnd(scale, '0'));
  };
  // Only floating-point values have an exponent, and rounding does not change them.
  return !`${a}${b}`.includes('e') && scaled(a) < scaled(b);
}
