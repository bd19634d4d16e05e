// The statements that turn one set of grants on a table into another.

import { grantee, identifiers, type Optional } from '../../sql/quote';

export const OF_COLUMNS = ['SELECT', 'INSERT', 'UPDATE', 'REFERENCES'];
export const OF_TABLES = [...OF_COLUMNS, 'DELETE', 'TRUNCATE', 'TRIGGER'];
/** No column can have this name. */
export const WHOLE_TABLE = '';

/** For each privilege: the columns that it is granted on, and perhaps `WHOLE_TABLE`. */
export type Grants = Record<string, string[]>;

/** Lists the privileges that `some` has and `others` lacks, as GRANT and REVOKE take them. */
export function difference(some: Grants, others: Grants): string[] {
  return OF_TABLES.flatMap((privilege) => {
    const columns = some[privilege].filter((it) => !others[privilege].includes(it));
    if (columns.includes(WHOLE_TABLE)) return privilege;
    return columns.length ? `${privilege} (${identifiers(columns)})` : [];
  });
}

export function changeGrants(table: string, role: string, old: Grants, wanted: Grants): Optional[] {
  const revoked = difference(old, wanted);
  // To revoke a privilege on the table also revokes it on all columns.
  const remaining = Object.fromEntries(OF_TABLES.map((it) => [it, revoked.includes(it) ? [] : old[it]]));
  const granted = difference(wanted, remaining);
  return [
    revoked.length > 0 && `REVOKE ${revoked.join(', ')} ON TABLE ${table} FROM ${grantee(role)}`,
    granted.length > 0 && `GRANT ${granted.join(', ')} ON TABLE ${table} TO ${grantee(role)}`,
  ];
}
