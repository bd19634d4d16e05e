// The privileges that are granted directly to a role on one table.

import { entries, names } from '../../api/catalog';
import { OF_TABLES, type Grants } from './changes';

/** Returns SQL for the OID that ACLs have for the role with this name, or for PUBLIC. */
export function granteeOid(parameter: string): string {
  return `coalesce((SELECT oid FROM pg_roles WHERE rolname = ${parameter}), 0)`;
}

export async function directGrants(oid: string, role: string): Promise<Grants> {
  const all = await entries(
    `SELECT privilege_type AS privilege, NULL::name AS name FROM pg_class, aclexplode(coalesce(relacl, acldefault('r', relowner)))
     WHERE oid = $1 AND grantee = ${granteeOid('$2')}
     UNION SELECT privilege_type, attname FROM pg_attribute, aclexplode(attacl) WHERE attrelid = $1 AND NOT attisdropped AND grantee = ${granteeOid('$2')}`,
    [oid, role],
  );
  return Object.fromEntries(
    OF_TABLES.map((it) => [it, all.filter(({ privilege }) => privilege === it).map(({ name }) => name)]),
  );
}

/** Returns the sequences of the table's serial columns that the role cannot use. Without them it cannot insert. */
export function missingSequences(oid: string, role: string): Promise<string[]> {
  return names(
    `SELECT c.oid::regclass FROM pg_depend JOIN pg_class c ON c.oid = objid
     WHERE classid = 'pg_class'::regclass AND refobjid = $1 AND deptype = 'a'
       AND CASE relkind WHEN 'S' THEN NOT has_sequence_privilege($2::name, c.oid, 'USAGE') END`,
    [oid, role],
  );
}
