// What the catalog knows about one table.

import { query, type Relation } from '../../api/catalog';
import type { Value } from '../../api/session';

export interface Details {
  facts: Record<
    | 'name'
    | 'owner'
    | 'engine'
    | 'options'
    | 'bytes'
    | 'rows'
    | 'scans'
    | 'comment'
    | 'view'
    | 'persistence'
    | 'clauses',
    Value
  >;
  indexes: { name: string; scans: Value; definition: string; is_constraint: string }[];
  grants: { role: string; privileges: string }[];
  /** The table with its sequences, indexes, triggers, rules and policies, as SQL. */
  definition: string;
}

/** These clauses follow the columns of the relation `c`, whose access method is `m`. */
const CLAUSES = `concat(
  (SELECT ' INHERITS (' || string_agg(inhparent::regclass::text, ', ' ORDER BY inhseqno) || ')'
   FROM pg_inherits WHERE inhrelid = c.oid AND NOT c.relispartition),
  CASE WHEN c.relkind = 'p' THEN ' PARTITION BY ' || pg_get_partkeydef(c.oid) END,
  ' USING ' || quote_ident(nullif(m.amname, 'heap')),
  (SELECT ' WITH (' || string_agg(format('%I = %L', option_name, option_value), ', ') || ')'
   FROM pg_options_to_table(c.reloptions)),
  (SELECT ' TABLESPACE ' || quote_ident(spcname) FROM pg_tablespace WHERE oid = c.reltablespace))`;

/** Gives the statement for a trigger or rule that is not simply enabled, and NULL for others. */
function firing(kind: string, name: string, state: string): string {
  return `chr(10) || 'ALTER TABLE ' || $1::oid::regclass::text
    || CASE ${state} WHEN 'D' THEN ' DISABLE' WHEN 'R' THEN ' ENABLE REPLICA' WHEN 'A' THEN ' ENABLE ALWAYS' END
    || format(' ${kind} %I;', ${name})`;
}

/** The options of the sequence `s` that differ from those of an ascending one without options. */
const SEQUENCE_OPTIONS = `nullif(concat_ws(' ', 'START WITH ' || nullif(s.seqstart, s.seqmin), 'INCREMENT BY ' || nullif(s.seqincrement, 1),
  CASE WHEN s.seqmin <> 1 OR s.seqincrement < 0 THEN 'MINVALUE ' || s.seqmin END,
  CASE WHEN s.seqincrement < 0 OR s.seqmax <> CASE s.seqtypid WHEN 21 THEN 32767 WHEN 23 THEN 2147483647 ELSE 9223372036854775807 END
    THEN 'MAXVALUE ' || s.seqmax END,
  CASE WHEN s.seqstart = s.seqmin AND s.seqincrement < 0 THEN 'START WITH ' || s.seqstart END,
  'CACHE ' || nullif(s.seqcache, 1), CASE WHEN s.seqcycle THEN 'CYCLE' END), '')`;

/** The sequences `s` that belong to the column `refobjsubid` of the relation: with `deptype` 'i' as its identity, else by OWNED BY. */
const OWNED = `pg_sequence s JOIN pg_depend ON classid = 'pg_class'::regclass AND objid = s.seqrelid
  AND refclassid = 'pg_class'::regclass AND refobjid = $1`;

const SEQUENCES = `
  SELECT concat('CREATE SEQUENCE ', s.seqrelid::regclass, ' AS ', s.seqtypid::regtype, ' ' || ${SEQUENCE_OPTIONS}, ';') AS text
  FROM ${OWNED} WHERE deptype = 'a' ORDER BY refobjsubid`;

/** This lists the statements for a relation's sequences, replica identity, triggers, rules and row security. */
const ATTACHED = `
  SELECT -1 AS position, format('ALTER SEQUENCE %s OWNED BY %s.%I;', s.seqrelid::regclass, attrelid::regclass, attname) AS text
  FROM ${OWNED} JOIN pg_attribute ON attrelid = refobjid AND attnum = refobjsubid WHERE deptype = 'a'
  UNION ALL SELECT 0, format('ALTER TABLE %s REPLICA IDENTITY %s;', c.oid::regclass,
    CASE relreplident WHEN 'f' THEN 'FULL' ELSE coalesce((SELECT 'USING INDEX ' || quote_ident(x.relname)
      FROM pg_index JOIN pg_class x ON x.oid = indexrelid WHERE indrelid = c.oid AND indisreplident), 'NOTHING') END)
  FROM pg_class c WHERE c.oid = $1 AND relkind IN ('r', 'p') AND relreplident <> 'd'
  UNION ALL SELECT 1, concat(pg_get_triggerdef(oid), ';', ${firing('TRIGGER', 'tgname', 'tgenabled')})
  FROM pg_trigger WHERE tgrelid = $1 AND NOT tgisinternal
  UNION ALL SELECT 2, concat(pg_get_ruledef(oid), ${firing('RULE', 'rulename', 'ev_enabled')})
  FROM pg_rewrite WHERE ev_class = $1 AND rulename <> '_RETURN'
  UNION ALL SELECT 3, format('ALTER TABLE %s ENABLE ROW LEVEL SECURITY;', oid::regclass)
  FROM pg_class WHERE oid = $1 AND relrowsecurity
  UNION ALL SELECT 4, format('ALTER TABLE %s FORCE ROW LEVEL SECURITY;', oid::regclass)
  FROM pg_class WHERE oid = $1 AND relforcerowsecurity
  UNION ALL SELECT 5, concat(format('CREATE POLICY %I ON %s', polname, polrelid::regclass),
    CASE WHEN NOT polpermissive THEN ' AS RESTRICTIVE' END,
    ' FOR ' || CASE polcmd WHEN 'r' THEN 'SELECT' WHEN 'a' THEN 'INSERT' WHEN 'w' THEN 'UPDATE' WHEN 'd' THEN 'DELETE' END,
    (SELECT ' TO ' || string_agg(quote_ident(rolname), ', ' ORDER BY rolname) FROM pg_roles WHERE oid = ANY (polroles)),
    ' USING (' || pg_get_expr(polqual, polrelid) || ')', ' WITH CHECK (' || pg_get_expr(polwithcheck, polrelid) || ')', ';')
  FROM pg_policy WHERE polrelid = $1
  ORDER BY 1, 2`;

export async function details({ oid, kind }: Relation): Promise<Details> {
  const [[facts], parts, indexes, grants, attached, sequences] = await Promise.all([
    query<Details['facts']>(
      `
      SELECT c.oid::regclass AS name, pg_get_userbyid(c.relowner) AS owner, m.amname AS engine,
             array_to_string(c.reloptions, ', ') AS options, pg_total_relation_size(c.oid) AS bytes,
             s.n_live_tup AS rows, s.seq_scan AS scans, obj_description(c.oid, 'pg_class') AS comment,
             CASE WHEN c.relkind IN ('v', 'm') THEN pg_get_viewdef(c.oid) END AS view,
             CASE c.relpersistence WHEN 'u' THEN 'UNLOGGED ' ELSE '' END AS persistence, ${CLAUSES} AS clauses
      FROM pg_class c LEFT JOIN pg_am m ON m.oid = c.relam LEFT JOIN pg_stat_user_tables s ON s.relid = c.oid
      WHERE c.oid = $1`,
      [oid],
    ),
    query<{ text: string }>(
      `
      SELECT a.attnum::int AS position, concat_ws(' ', quote_ident(a.attname), format_type(a.atttypid, a.atttypmod),
               CASE WHEN a.attcollation <> t.typcollation THEN 'COLLATE ' || a.attcollation::regcollation::text END,
               CASE WHEN a.attnotnull THEN 'NOT NULL' END,
               CASE WHEN a.attidentity = 'a' THEN 'GENERATED ALWAYS AS IDENTITY'
                    WHEN a.attidentity = 'd' THEN 'GENERATED BY DEFAULT AS IDENTITY'
                    WHEN a.attgenerated = 's' THEN 'GENERATED ALWAYS AS (' || pg_get_expr(d.adbin, d.adrelid) || ') STORED'
                    WHEN a.attgenerated = 'v' THEN 'GENERATED ALWAYS AS (' || pg_get_expr(d.adbin, d.adrelid) || ') VIRTUAL'
                    ELSE 'DEFAULT ' || pg_get_expr(d.adbin, d.adrelid) END,
               (SELECT '(' || ${SEQUENCE_OPTIONS} || ')' FROM ${OWNED} WHERE deptype = 'i' AND refobjsubid = a.attnum)) AS text
      FROM pg_attribute a JOIN pg_type t ON t.oid = a.atttypid
      LEFT JOIN pg_attrdef d ON d.adrelid = a.attrelid AND d.adnum = a.attnum
      WHERE a.attrelid = $1 AND a.attnum > 0 AND NOT a.attisdropped
      UNION ALL SELECT NULL, format('CONSTRAINT %I %s', conname, pg_get_constraintdef(oid))
      FROM pg_constraint WHERE conrelid = $1 AND contype NOT IN ('t', 'n')
      ORDER BY 1, 2`,
      [oid],
    ),
    query<Details['indexes'][number]>(
      `
      SELECT c.relname AS name, s.idx_scan AS scans, pg_get_indexdef(c.oid) AS definition,
             EXISTS (SELECT FROM pg_constraint WHERE conindid = c.oid AND contype <> 'f') AS is_constraint
      FROM pg_index i JOIN pg_class c ON c.oid = i.indexrelid LEFT JOIN pg_stat_user_indexes s ON s.indexrelid = c.oid
      WHERE i.indrelid = $1 ORDER BY 1`,
      [oid],
    ),
    query<Details['grants'][number]>(
      `
      SELECT CASE grantee WHEN 0 THEN 'PUBLIC' ELSE pg_get_userbyid(grantee) END AS role, string_agg(privilege, ', ' ORDER BY of_columns, privilege) AS privileges
      FROM (SELECT grantee, lower(privilege_type) AS privilege, false AS of_columns FROM pg_class, aclexplode(relacl) WHERE oid = $1
            UNION SELECT grantee, format('%s (%s)', lower(privilege_type), string_agg(attname, ', ' ORDER BY attnum)), true
            FROM pg_attribute, aclexplode(attacl) WHERE attrelid = $1 AND NOT attisdropped GROUP BY grantee, grantor, privilege_type) a
      WHERE grantee <> (SELECT relowner FROM pg_class WHERE oid = $1) GROUP BY 1 ORDER BY 1`,
      [oid],
    ),
    query<{ text: string }>(ATTACHED, [oid]),
    query<{ text: string }>(SEQUENCES, [oid]),
  ]);
  const columns = parts.map(({ text }) => `  ${text}`).join(',\n');
  const create = facts.view
    ? `CREATE ${kind === 'm' ? 'MATERIALIZED ' : ''}VIEW ${facts.name}${facts.clauses} AS\n${facts.view}`
    : `CREATE ${facts.persistence}TABLE ${facts.name} (\n${columns}\n)${facts.clauses};`;
  const others = indexes.filter((index) => index.is_constraint === 'f').map((index) => `${index.definition};`);
  const [before, after] = [sequences, attached].map((some) => some.map(({ text }) => text));
  return { facts, indexes, grants, definition: [...before, create, ...others, ...after].join('\n') };
}
