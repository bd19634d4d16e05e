// Summarizes a column of a result. Values count as equal if they print alike.

import type { Value } from '../../api/session';

export interface ColumnProfile {
  nulls: number;
  distinct: number;
  /** The first of the most frequent values, if any repeats. */
  mode?: { value: string; count: number };
  /** Of numbers. */
  min?: string;
  max?: string;
}

export function profile(values: Value[], isNumber: boolean): ColumnProfile {
  const counts = new Map<string, number>();
  const found: ColumnProfile = { nulls: 0, distinct: 0 };
  for (const value of values) {
    if (value === null) found.nulls += 1;
    else counts.set(value, (counts.get(value) ?? 0) + 1);
  }
  for (const [value, count] of counts) {
    if (count > (found.mode?.count ?? 1)) found.mode = { value, count };
    if (isNumber && (!found.min || isLess(value, found.min))) found.min = value;
    if (isNumber && (!found.max || isLess(found.max, value))) found.max = value;
  }
  return { ...found, distinct: counts.size };
}

/** PostgreSQL's order, in which NaN is last. Rounding keeps the order, so only numbers that round alike need their digits. */
function isLess(a: string, b: string): boolean {
  if (a === 'NaN' || b === 'NaN') return a !== 'NaN';
  if (Number(a) !== Number(b)) return Number(a) < Number(b);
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
