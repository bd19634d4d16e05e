// A REVOKE removes only the grants of its own grantor, and a GRANT without the grant option only warns. Neither is an error, so these
// queries find out whether a form's statements have done what the form shows.

import { literal } from '../../sql/quote';
import { OF_TABLES, type Grants } from './changes';
import { granteeOid, tableAcl } from './grants';

const texts = (all: string[]): string => `ARRAY[${all.map(literal).join(', ')}]::text[]`;

/** `held` is a query for the grants of the role, with the columns `what` and `grantor`. */
function differences(role: string, held: string, revoked: string[], granted: string[]): string {
  return `
    WITH held AS (${held})
    SELECT format('%s keeps %s, which %s has granted. Only that role can revoke it.', ${literal(role)}::text, what, pg_get_userbyid(grantor))
    FROM held WHERE what = ANY (${texts(revoked)})
    UNION ALL SELECT format('Your role cannot grant %s.', what) FROM unnest(${texts(granted)}) what WHERE what NOT IN (SELECT what FROM held)`;
}

function lacking(some: string[], others: string[]): string[] {
  return some.filter((it) => !others.includes(it));
}

export function ofTable(oid: string, role: string, old: Grants, wanted: Grants): string {
  const [before, after] = [old, wanted].map((grants) =>
    OF_TABLES.flatMap((privilege) =>
      grants[privilege].map((column) => (column ? `${privilege} (${column})` : privilege)),
    ),
  );
  const held = `SELECT concat(privilege, ' (' || name || ')') AS what, grantor FROM (${tableAcl(literal(oid), literal(role))}) a`;
  // A grant on the whole table makes that on a column needless, and the statements leave it out.
  const needed = after.filter((it) => !after.some((whole) => it.startsWith(`${whole} (`)));
  return differences(role, held, lacking(before, after), lacking(needed, before));
}

/** `all` has the privileges that are granted or revoked on all tables of the schema. */
export function ofSchema(
  schema: string,
  role: string,
  old: string[],
  wanted: string[],
  verb: string,
  all: string[],
): string {
  const [name, grantee] = [literal(schema), granteeOid(literal(role))];
  const held = `SELECT privilege_type AS what, grantor FROM pg_namespace, aclexplode(coalesce(nspacl, acldefault('n', nspowner)))
    WHERE nspname = ${name} AND grantee = ${grantee}`;
  const tables = `pg_class c JOIN pg_namespace n ON n.oid = relnamespace AND nspname = ${name} AND relkind IN ('r', 'p', 'v', 'm'),
    unnest(${texts(verb ? all : [])}) what`;
  const direct = `EXISTS (SELECT FROM aclexplode(coalesce(relacl, acldefault('r', relowner))) WHERE grantee = ${grantee} AND privilege_type = what)`;
  const onTables =
    verb === 'GRANT'
      ? `SELECT format('Your role cannot grant %s on %s.', what, c.oid::regclass) FROM ${tables} WHERE NOT ${direct}`
      : `SELECT format('%s keeps %s on %s, which another role has granted.', ${literal(role)}::text, what, c.oid::regclass) FROM ${tables} WHERE ${direct}`;
  return `${differences(role, held, lacking(old, wanted), lacking(wanted, old))} UNION ALL ${onTables} LIMIT 20`;
}

export function keptMemberships(role: string, left: string[]): string {
  const held = `SELECT 'its membership in ' || pg_get_userbyid(roleid) AS what, grantor FROM pg_auth_members WHERE member = ${granteeOid(literal(role))}`;
  return differences(
    role,
    held,
    left.map((it) => `its membership in ${it}`),
    [],
  );
}
