// Types of result columns, and results as files.

import type { Column, Value } from '../api/session';

const TYPE_NAMES: Record<number, string> = {
  16: 'bool',
  17: 'bytea',
  19: 'name',
  20: 'int8',
  21: 'int2',
  23: 'int4',
  25: 'text',
  26: 'oid',
  114: 'json',
  700: 'float4',
  701: 'float8',
  790: 'money',
  1042: 'char',
  1043: 'varchar',
  1082: 'date',
  1083: 'time',
  1114: 'timestamp',
  1184: 'timestamptz',
  1186: 'interval',
  1700: 'numeric',
  2950: 'uuid',
  3802: 'jsonb',
};

export function typeName(column: Column): string {
  return TYPE_NAMES[column.type_oid] ?? '';
}

export function isNumeric(column: Column): boolean {
  return /^(int\d|float\d|numeric|money|oid)$/.test(typeName(column));
}

export function isJson(column: Column): boolean {
  return typeName(column).startsWith('json');
}

/** Follows the server's CSV: text that a spreadsheet would run as a formula gets a leading apostrophe. */
function field(value: Value, column?: Column): string {
  if (value === null) return '';
  const isSigned = column && (isNumeric(column) || typeName(column) === 'interval');
  const text = !isSigned && /^[=+\-@\t\r]/.test(value) ? `'${value}` : value;
  return text === '' || /[,;"\t\r\n]/.test(text) ? `"${text.replaceAll('"', '""')}"` : text;
}

export function toCsv(columns: Column[], rows: Value[][]): string {
  const lines = rows.map((row) => row.map((value, at) => field(value, columns[at])));
  return [columns.map(({ name }) => field(name)), ...lines].map((line) => `${line.join(',')}\r\n`).join('');
}

export function toTsv(columns: Column[], rows: Value[][]): string {
  return rows.map((row) => row.map((value, at) => field(value, columns[at])).join('\t')).join('\n');
}

/** Rows are arrays, because column names can repeat. */
export function toJson(columns: Column[], rows: Value[][]): string {
  return JSON.stringify({ columns: columns.map(({ name }) => name), rows });
}

export function download(name: string, content: string | Blob): void {
  const link = Object.assign(document.createElement('a'), {
    download: name,
    href: URL.createObjectURL(new Blob([content])),
  });
  link.click();
  URL.revokeObjectURL(link.href);
}
