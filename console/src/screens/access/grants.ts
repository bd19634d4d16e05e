// The privileges that are granted directly to a role on tables.

import { entries, names } from '../../api/catalog';
import type { Consequences } from '../../state/action.svelte';
import { plural } from '../../ui/format';
import { OF_TABLES, type Grants } from './changes';

/** Returns SQL for the OID that ACLs have for the role with this name, or for PUBLIC. */
export function granteeOid(parameter: string): string {
  return `coalesce((SELECT oid FROM pg_roles WHERE rolname = ${parameter}), 0)`;
}

/** Returns a query for the `privilege`, column `name` and `grantor` of each grant. The arguments are SQL. */
export function tableAcl(oid: string, role: string): string {
  return `SELECT privilege_type AS privilege, NULL::name AS name, grantor FROM pg_class, aclexplode(coalesce(relacl, acldefault('r', relowner)))
    WHERE oid = ${oid} AND grantee = ${granteeOid(role)}
    UNION SELECT privilege_type, attname, grantor FROM pg_attribute, aclexplode(attacl)
    WHERE attrelid = ${oid} AND NOT attisdropped AND grantee = ${granteeOid(role)}`;
}

export async function directGrants(oid: string, role: string): Promise<Grants> {
  const all = await entries(`SELECT DISTINCT privilege, name FROM (${tableAcl('$1', '$2')}) a ORDER BY 1, 2`, [
    oid,
    role,
  ]);
  return Object.fromEntries(
    OF_TABLES.map((it) => [it, all.filter(({ privilege }) => privilege === it).map(({ name }) => name)]),
  );
}

/** Says where a revoke on all tables of a schema leaves the privilege with the role, or finds nothing to revoke. */
export function inheritedIn(schema: string, role: string, privileges: string[]): Consequences {
  return async () => {
    const all = await entries(
      `SELECT what, count(*) FILTER (WHERE grantee = ${granteeOid('$2')}) AS direct,
         count(DISTINCT c.oid) FILTER (WHERE grantee <> ${granteeOid('$2')} AND CASE WHEN grantee = 0 THEN true
           WHEN $2 <> 'public' THEN pg_has_role($2::name, grantee, 'USAGE') END) AS inherited
       FROM unnest(string_to_array($3, ',')) what
       LEFT JOIN (pg_class c JOIN pg_namespace n ON n.oid = relnamespace AND nspname = $1 AND relkind IN ('r', 'p', 'v', 'm')
         CROSS JOIN aclexplode(coalesce(relacl, acldefault('r', relowner)))) ON privilege_type = what GROUP BY 1 ORDER BY 1`,
      [schema, role, privileges.join()],
    );
    return all.flatMap(({ what, direct, inherited }) => [
      ...(direct === '0' ? [`${role} has no grant of ${what} on a whole table here, so there is none to revoke.`] : []),
      ...(inherited === '0'
        ? []
        : [`${role} keeps ${what} on ${plural(Number(inherited), 'table')} through PUBLIC or another role.`]),
    ]);
  };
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
