// What changes of the schema destroy. These functions only read, so they take none of the locks of the change.

import { entries, label, MARK, numbers, type Entry } from '../../api/catalog';
import { ApiError } from '../../api/http';
import type { Session, Value } from '../../api/session';
import { identifier, literal, qualified } from '../../sql/quote';
import type { Consequences } from '../../state/action.svelte';
import { plural } from '../../ui/format';

type Name = Record<'schema' | 'name', string>;

/** The rows of further tables are not counted. */
const MAX_COUNTED = 20;

/** Counts the rows of a table, or the values of one column that are not NULL. */
async function contents(session: Session, table: Name, column?: string): Promise<string> {
  const { rows, error } = await session.run({
    sql: `SELECT ${MARK} count(${column ? identifier(column) : '*'}) FROM ${qualified(table)}`,
  });
  const noun = column ? 'value' : 'row';
  return error ? `${noun}s that could not be counted (${error.message})` : plural(Number(rows[0][0]), noun);
}

export function rowsOf(table: Name): Consequences {
  return async (session) => [`It deletes ${await contents(session, table)} of ${label(table)}.`];
}

/**
 * Follows `pg_depend` from the object `$1`, `$2`, `$3`; `$4` is CASCADE. A view depends on its tables through its rule, and a
 * generated column on other columns through its default.
 */
const DROPPED = `
  SELECT pg_describe_object(g.class, g.object, g.part) AS description, g.is_root, nspname AS schema, attname AS column,
    CASE WHEN relkind IN ('r', 'p', 'm') THEN relname END AS name
  FROM (
    WITH RECURSIVE edges AS MATERIALIZED (
      SELECT refclassid, refobjid, refobjsubid, classid, objid, objsubid, deptype = 'i' AS is_internal FROM pg_depend WHERE deptype <> 'n' OR $4::bool
      UNION ALL SELECT classid, objid, objsubid, refclassid, refobjid, refobjsubid, false FROM pg_depend
      WHERE deptype = 'i' AND classid IN ('pg_rewrite'::regclass, 'pg_attrdef'::regclass)),
    gone (class, object, part, is_internal, is_root) AS (
      SELECT $1::oid, $2::oid, $3::int, false, true
      UNION SELECT classid, objid, objsubid, e.is_internal, false
      FROM gone JOIN edges e ON refclassid = class AND refobjid = object AND part IN (0, refobjsubid))
    SELECT class, object, part, bool_or(is_root) AS is_root FROM gone
    WHERE (class <> 'pg_attrdef'::regclass OR $4::bool) AND (part = 0 OR (class, object, 0) NOT IN (SELECT class, object, part FROM gone))
    GROUP BY 1, 2, 3 HAVING bool_or(is_root) OR NOT bool_or(is_internal)) g
  LEFT JOIN pg_class c ON g.class = 'pg_class'::regclass AND c.oid = g.object LEFT JOIN pg_namespace n ON n.oid = relnamespace
  LEFT JOIN pg_attribute ON attrelid = c.oid AND attnum = g.part
  ORDER BY NOT g.is_root, relkind IS NULL, 1`;

/** `address` has the catalog, the OID and the column number of the object, as `pg_depend` does. */
export function ofDrop(address: string, cascades: boolean): Consequences {
  return async (session) => {
    const lines: string[] = [];
    let counted = 0;
    const dropped = await entries(DROPPED, [...numbers(address), String(cascades)]);
    for (const { description, is_root, schema, name, column } of dropped) {
      const lost = name && counted++ < MAX_COUNTED ? await contents(session, { schema, name }, column) : '';
      if (is_root === 'f') lines.push(`It also drops ${description}${lost && `, with ${lost}`}.`);
      else if (lost) lines.push(`It deletes ${lost}.`);
    }
    return lines;
  };
}

/** Columns of the composite type lose these attributes, also inside arrays and other types. */
export function ofAttributes(type: Name, attributes: string[]): Consequences {
  return async (session) => {
    const columns: Entry[] = await entries(
      `SELECT nspname AS schema, relname AS name, attname AS column
       FROM pg_attribute JOIN pg_class c ON c.oid = attrelid JOIN pg_namespace n ON n.oid = relnamespace
       WHERE relkind IN ('r', 'm') AND NOT attisdropped AND atttypid IN (
         WITH RECURSIVE holders (oid) AS (
           SELECT $1::regtype::oid UNION SELECT t.oid FROM holders h, pg_type t LEFT JOIN pg_attribute a ON a.attrelid = t.typrelid
           WHERE h.oid IN (t.typelem, t.typbasetype, a.atttypid))
         TABLE holders) ORDER BY 1, 2, 3`,
      [qualified(type)],
    );
    const lines: string[] = [];
    for (const { schema, name, column } of columns) {
      const values = lines.length < MAX_COUNTED ? await contents(session, { schema, name }, column) : 'the values';
      lines.push(`It removes ${attributes.join(', ')} from ${values} of ${label({ schema, name })}.${column}.`);
    }
    return lines;
  };
}

/** A value counts as changed if it is another one once it is cast back, or, where there is no such cast, if it prints differently. */
export function ofRetype(table: Name, old: Record<'name' | 'type', string>, type: string, using: string): Consequences {
  const [before, after] = [identifier(old.name), `CAST((${using || identifier(old.name)}\n) AS ${type})`];
  const changed = async (session: Session, condition: string): Promise<Value[] | undefined> => {
    const values = [before, after].map((it) => `CASE WHEN ${it} IS NOT NULL THEN left(concat(${it}), 40) END`);
    const sql = `SELECT ${MARK} count(*) OVER (), ${values.join(', ')} FROM ${qualified(table)} WHERE ${condition} LIMIT 1`;
    return (await session.execute(sql, [])).rows[0];
  };
  return async (session) => {
    const found = await changed(session, `CAST(${after} AS ${old.type}) IS DISTINCT FROM ${before}`).catch(
      (error: unknown) => {
        if (error instanceof ApiError && /^(22|42)/.test(error.fields.code))
          return changed(session, `concat(${after}) <> concat(${before})`);
        throw error;
      },
    );
    if (!found) return [];
    const [count, from, to] = found;
    const lines = [
      `The new type changes ${plural(Number(count), 'value')}, such as ${literal(from)} to ${literal(to)}.`,
    ];
    return !using && /char|bit/i.test(type)
      ? [...lines, 'Without a conversion, a value that is too long makes the change fail instead.']
      : lines;
  };
}
