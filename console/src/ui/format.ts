// Measures, with a unit and three digits. These functions round, so they are not for the user's data.

export type Measure = number | string | null | undefined;

const DIGITS = new Intl.NumberFormat('en', { maximumSignificantDigits: 3 });
const MISSING = '–';

function isMissing(value: Measure): boolean {
  return (value ?? '') === '';
}

/** Each unit has its size; the last one that fits is used. */
function scaled(units: [number, string][]): (value: Measure) => string {
  return (value) => {
    if (isMissing(value)) return MISSING;
    const number = Number(value);
    const [size, unit] = units.findLast(([size]) => Math.abs(number) >= size * 0.9995) ?? units[0];
    return number === 0 ? '0' : `${DIGITS.format(number / size)}${unit}`;
  };
}

export const amount = scaled([
  [1, ''],
  [1e3, 'k'],
  [1e6, 'M'],
  [1e9, 'G'],
]);
export const bytes = scaled(['B', 'KiB', 'MiB', 'GiB', 'TiB'].map((unit, power) => [1024 ** power, ` ${unit}`]));
export const seconds = scaled([
  [1e-6, ' µs'],
  [1e-3, ' ms'],
  [1, ' s'],
  [60, ' min'],
  [3600, ' h'],
  [86400, ' d'],
]);

const PERCENT = new Intl.NumberFormat('en', { style: 'percent', maximumFractionDigits: 1 });

export function percent(value: Measure): string {
  return isMissing(value) ? MISSING : PERCENT.format(Number(value));
}

export function milliseconds(value: Measure): string {
  return seconds(isMissing(value) ? value : Number(value) / 1000);
}

export function integer(value: Measure): string {
  return isMissing(value) ? MISSING : String(value).replace(/\B(?=(\d{3})+$)/g, ',');
}

export function ago(age: Measure): string {
  if (isMissing(age)) return MISSING;
  return Number(age) < 1 ? 'just now' : `${seconds(Math.round(Number(age)))} ago`;
}

export function plural(count: number, noun: string): string {
  return `${integer(count)} ${noun}${count === 1 ? '' : 's'}`;
}
