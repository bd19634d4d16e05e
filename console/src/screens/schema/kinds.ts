// The kinds of object that are listed for the whole database.

import { USER_SCHEMA } from '../../api/catalog';
import { integer } from '../../ui/format';
import Collection from './forms/Collection.svelte';
import Definition from './forms/Definition.svelte';
import Namespace from './forms/Namespace.svelte';
import NewTable from './forms/NewTable.svelte';
import Routine from './forms/Routine.svelte';
import Sequence from './forms/Sequence.svelte';
import Table from './forms/Table.svelte';
import Type from './forms/Type.svelte';
import View from './forms/View.svelte';
import { address, RELATIONS, type Kind } from './kind';
import { POLICIES, TRIGGERS } from './parts';

const OF_RELATION = `n.nspname AS schema, c.relname AS name, pg_get_userbyid(c.relowner) AS owner, ${address('pg_class', 'c.oid')}`;
const OWNER = { label: 'Owner', key: 'owner' };
const ROWS = { label: 'Estimated rows', key: 'rows', format: integer };

function inNoExtension(oid: string, catalog: string): string {
  return `${oid} NOT IN (SELECT objid FROM pg_depend WHERE classid = '${catalog}'::regclass AND deptype = 'e')`;
}

export const TABLES: Kind = {
  title: 'Tables',
  noun: 'table',
  select: (scope) => `
    SELECT ${OF_RELATION}, c.oid AS table, s.n_live_tup AS rows, obj_description(c.oid, 'pg_class') AS comment,
      relrowsecurity AS secured, relforcerowsecurity AS forced, CASE WHEN relrowsecurity THEN 'on' ELSE 'off' END AS security,
      format('DROP TABLE %s', c.oid::regclass) AS drop
    FROM ${RELATIONS} LEFT JOIN pg_stat_user_tables s ON s.relid = c.oid WHERE c.relkind IN ('r', 'p') AND ${scope} ORDER BY 1, 2`,
  columns: [{ label: 'Comment', key: 'comment', wide: true }, OWNER, { label: 'Row security', key: 'security' }, ROWS],
  create: NewTable,
  edit: Table,
};

const VIEWS: Kind = {
  title: 'Views',
  noun: 'view',
  select: (scope) => `
    SELECT ${OF_RELATION}, pg_get_viewdef(c.oid) AS query, relkind = 'm' AS materialized,
      (SELECT string_agg(format('%I = %L', option_name, option_value), ', ') FROM pg_options_to_table(c.reloptions)) AS options,
      CASE relkind WHEN 'm' THEN 'Refresh' END AS verb, format('REFRESH MATERIALIZED VIEW %s', c.oid::regclass) AS command,
      format('DROP %sVIEW %s', CASE relkind WHEN 'm' THEN 'MATERIALIZED ' END, c.oid::regclass) AS drop
    FROM ${RELATIONS} WHERE c.relkind IN ('v', 'm') AND ${scope} ORDER BY 1, 2`,
  columns: [{ label: 'Query', key: 'query', mono: true, wide: true }, OWNER],
  create: View,
  edit: View,
};

const FUNCTIONS: Kind = {
  title: 'Functions',
  noun: 'function',
  select: () => `
    SELECT nspname AS schema, proname AS name, pg_get_function_arguments(p.oid) AS arguments, pg_get_function_result(p.oid) AS result,
      lanname AS language, CASE WHEN prosecdef THEN pg_get_userbyid(proowner)::text ELSE 'the caller' END AS runs_as,
      pg_get_functiondef(p.oid) AS definition, ${address('pg_proc', 'p.oid')},
      format('DROP %s %s', CASE prokind WHEN 'p' THEN 'PROCEDURE' ELSE 'FUNCTION' END, p.oid::regprocedure) AS drop
    FROM pg_proc p JOIN pg_namespace n ON n.oid = pronamespace JOIN pg_language l ON l.oid = prolang
    WHERE prokind IN ('f', 'p') AND lanname <> 'internal' AND ${USER_SCHEMA} AND ${inNoExtension('p.oid', 'pg_proc')} ORDER BY 1, 2, 3`,
  columns: [
    { label: 'Arguments', key: 'arguments', mono: true, wide: true },
    { label: 'Returns', key: 'result', mono: true },
    { label: 'Language', key: 'language' },
    { label: 'Runs as', key: 'runs_as' },
  ],
  create: Routine,
  edit: Definition,
};

/** This lists the labels, attributes or checks of the type `t`. */
const MEMBERS = `(
  SELECT enumsortorder::float8 AS position, enumlabel::text AS name, '' AS sql FROM pg_enum WHERE enumtypid = t.oid
  UNION ALL SELECT attnum, attname, format_type(atttypid, atttypmod) FROM pg_attribute WHERE attrelid = t.typrelid AND attnum > 0 AND NOT attisdropped
  UNION ALL SELECT 0, conname, pg_get_constraintdef(oid) FROM pg_constraint WHERE contypid = t.oid) m`;

const TYPES: Kind = {
  title: 'Types',
  noun: 'type',
  select: () => `
    SELECT nspname AS schema, typname AS name, pg_get_userbyid(typowner) AS owner, typnotnull AS required, typdefault AS default,
      CASE typtype WHEN 'e' THEN 'enum' WHEN 'd' THEN 'domain' WHEN 'c' THEN 'composite' ELSE 'range' END AS kind,
      format_type(coalesce(rngsubtype, nullif(typbasetype, 0)), typtypmod) AS base, ${address('pg_type', 't.oid')},
      (SELECT json_agg(json_build_object('stored', name, 'name', name, 'sql', sql) ORDER BY position) FROM ${MEMBERS}) AS members,
      (SELECT string_agg(concat_ws(' ', name, nullif(sql, '')), ', ' ORDER BY position) FROM ${MEMBERS}) AS summary,
      format('DROP %s %s', CASE typtype WHEN 'd' THEN 'DOMAIN' ELSE 'TYPE' END, t.oid::regtype) AS drop
    FROM pg_type t JOIN pg_namespace n ON n.oid = typnamespace LEFT JOIN pg_class c ON c.oid = typrelid LEFT JOIN pg_range ON rngtypid = t.oid
    WHERE (typtype IN ('e', 'd', 'r') OR c.relkind = 'c') AND ${USER_SCHEMA} AND ${inNoExtension('t.oid', 'pg_type')} ORDER BY 1, 2`,
  columns: [
    { label: 'Kind', key: 'kind' },
    { label: 'Base type', key: 'base', mono: true },
    { label: 'Definition', key: 'summary', mono: true, wide: true },
    OWNER,
  ],
  create: Type,
  edit: Type,
};

const SEQUENCES: Kind = {
  title: 'Sequences',
  noun: 'sequence',
  select: () => `
    SELECT schemaname AS schema, sequencename AS name, sequenceowner AS owner, data_type AS type, last_value AS last,
      increment_by AS increment, min_value AS min, max_value AS max, cache_size AS cache, cycle,
      format('DROP SEQUENCE %I.%I', schemaname, sequencename) AS drop,
      ${address('pg_class', 'c.oid')}
    FROM ${RELATIONS} JOIN pg_sequences ON schemaname = nspname AND sequencename = relname WHERE schemaname !~ '^pg_' ORDER BY 1, 2`,
  columns: [
    { label: 'Type', key: 'type', mono: true, wide: true },
    { label: 'Last value', key: 'last', format: integer },
    { label: 'Increment', key: 'increment', format: integer },
    { label: 'Maximum', key: 'max', format: integer },
    OWNER,
  ],
  create: Sequence,
  edit: Sequence,
};

const EXTENSIONS: Kind = {
  title: 'Extensions',
  noun: 'extension',
  select: () => `
    SELECT name, comment, installed_version, CASE WHEN installed_version IS NULL THEN 'Install' END AS verb,
      format('CREATE EXTENSION %I CASCADE', name) AS command, ${address('pg_extension', '(SELECT oid FROM pg_extension WHERE extname = name)')},
      CASE WHEN installed_version IS NOT NULL THEN format('DROP EXTENSION %I', name) END AS drop
    FROM pg_available_extensions ORDER BY installed_version IS NULL, 1`,
  columns: [
    { label: 'Installed', key: 'installed_version' },
    { label: 'Purpose', key: 'comment', wide: true },
  ],
};

const COLLECTIONS: Kind = {
  title: 'Collections',
  noun: 'collection',
  select: (scope) => `
    SELECT ${OF_RELATION}, c.oid AS table, s.n_live_tup AS rows, format('DROP TABLE %s', c.oid::regclass) AS drop,
      (SELECT replace(substring(pg_get_constraintdef(oid) FROM $$doc_validate[(]doc, '(.*)'::jsonb$$), $$''$$, $$'$$)
       FROM pg_constraint WHERE conrelid = c.oid AND conname = 'doc_schema') AS validation
    FROM ${RELATIONS} LEFT JOIN pg_stat_user_tables s ON s.relid = c.oid
    WHERE c.oid IN (SELECT tgrelid FROM pg_trigger WHERE tgname = 'doc_stamp') AND ${scope} ORDER BY 1, 2`,
  columns: [{ label: 'JSON Schema', key: 'validation', mono: true, wide: true }, OWNER, ROWS],
  create: Collection,
  edit: Collection,
};

const SCHEMAS: Kind = {
  title: 'Schemas',
  noun: 'schema',
  select: () => `
    SELECT nspname AS name, pg_get_userbyid(nspowner) AS owner, obj_description(oid, 'pg_namespace') AS comment,
      format('DROP SCHEMA %I', nspname) AS drop, ${address('pg_namespace', 'oid')}
    FROM pg_namespace n WHERE ${USER_SCHEMA} ORDER BY 1`,
  columns: [{ label: 'Comment', key: 'comment', wide: true }, OWNER],
  create: Namespace,
  edit: Namespace,
};

export const OF_DATABASE = [
  TABLES,
  VIEWS,
  FUNCTIONS,
  TRIGGERS,
  POLICIES,
  TYPES,
  SEQUENCES,
  EXTENSIONS,
  COLLECTIONS,
  SCHEMAS,
];
