// The kinds of object that belong to a table.

import { integer } from '../../ui/format';
import Column from './forms/Column.svelte';
import Constraint from './forms/Constraint.svelte';
import Definition from './forms/Definition.svelte';
import Index from './forms/Index.svelte';
import Policy from './forms/Policy.svelte';
import Trigger from './forms/Trigger.svelte';
import { address, RELATIONS, type Kind } from './kind';

const COLUMNS: Kind = {
  title: 'Columns',
  noun: 'column',
  select: (scope) => `
    SELECT attname AS name, format_type(atttypid, atttypmod) AS type, attnotnull AS required, col_description(c.oid, attnum) AS comment,
      pg_get_expr(adbin, adrelid) AS default, attidentity <> '' OR attgenerated <> '' AS computed,
      CASE WHEN attcollation <> t.typcollation THEN attcollation::regcollation::text END AS collation,
      concat_ws(', ', CASE WHEN attnotnull THEN 'not null' END, CASE WHEN attidentity <> '' THEN 'identity' END,
        CASE WHEN attgenerated <> '' THEN 'generated' END) AS traits,
      format('ALTER TABLE %s DROP COLUMN %I', c.oid::regclass, attname) AS drop, ${address('pg_class', 'c.oid', 'attnum')}
    FROM ${RELATIONS} JOIN pg_attribute ON attrelid = c.oid JOIN pg_type t ON t.oid = atttypid
    LEFT JOIN pg_attrdef ON adrelid = c.oid AND adnum = attnum
    WHERE attnum > 0 AND NOT attisdropped AND ${scope} ORDER BY attnum`,
  columns: [
    { label: 'Type', key: 'type', mono: true },
    { label: 'Properties', key: 'traits' },
    { label: 'Default', key: 'default', mono: true },
    { label: 'Comment', key: 'comment', wide: true },
  ],
  create: Column,
  edit: Column,
};

const CONSTRAINTS: Kind = {
  title: 'Constraints',
  noun: 'constraint',
  select: (scope) => `
    SELECT conname AS name, pg_get_constraintdef(k.oid) AS definition, CASE WHEN NOT convalidated THEN 'Validate' END AS verb,
      format('ALTER TABLE %s VALIDATE CONSTRAINT %I', c.oid::regclass, conname) AS command,
      format('ALTER TABLE %s DROP CONSTRAINT %I', c.oid::regclass, conname) AS drop, ${address('pg_constraint', 'k.oid')}
    FROM ${RELATIONS} JOIN pg_constraint k ON conrelid = c.oid WHERE contype NOT IN ('t', 'n') AND ${scope} ORDER BY contype <> 'p', 1`,
  columns: [{ label: 'Definition', key: 'definition', mono: true, wide: true }],
  create: Constraint,
};

const INDEXES: Kind = {
  title: 'Indexes',
  noun: 'index',
  select: (scope) => `
    SELECT x.relname AS name, pg_get_indexdef(x.oid) AS definition, coalesce(s.idx_scan, 0) AS scans, ${address('pg_class', 'x.oid')},
      CASE WHEN NOT EXISTS (SELECT FROM pg_constraint WHERE conindid = x.oid AND contype <> 'f')
        THEN format('DROP INDEX %s%s', CASE x.relkind WHEN 'i' THEN 'CONCURRENTLY ' END, x.oid::regclass) END AS drop
    FROM ${RELATIONS} JOIN pg_index i ON indrelid = c.oid JOIN pg_class x ON x.oid = i.indexrelid
    LEFT JOIN pg_stat_user_indexes s ON s.indexrelid = x.oid WHERE ${scope} ORDER BY 1`,
  columns: [
    { label: 'Definition', key: 'definition', mono: true, wide: true },
    { label: 'Scans', key: 'scans', format: integer },
  ],
  create: Index,
};

// A constraint trigger cannot be replaced in place, and any replaced trigger is enabled again.
export const TRIGGERS: Kind = {
  title: 'Triggers',
  noun: 'trigger',
  select: (scope) => `
    SELECT tgname AS name, c.oid::regclass AS relation, tgfoid::regprocedure AS function, s.drop, ${address('pg_trigger', 't.oid')},
      concat(CASE WHEN tgtype & 2 > 0 THEN 'before ' WHEN tgtype & 64 > 0 THEN 'instead of ' ELSE 'after ' END,
        concat_ws(', ', CASE WHEN tgtype & 4 > 0 THEN 'insert' END, CASE WHEN tgtype & 16 > 0 THEN 'update' END,
          CASE WHEN tgtype & 8 > 0 THEN 'delete' END, CASE WHEN tgtype & 32 > 0 THEN 'truncate' END)) AS fires,
      CASE tgenabled WHEN 'D' THEN 'disabled' WHEN 'R' THEN 'replica only' ELSE 'enabled' END AS state,
      s.verb, format('ALTER TABLE %s %s TRIGGER %I', c.oid::regclass, upper(s.verb), tgname) AS command,
      regexp_replace(pg_get_triggerdef(t.oid), '^CREATE TRIGGER', 'CREATE OR REPLACE TRIGGER') AS definition,
      CASE WHEN tgconstraint <> 0 THEN s.drop END AS before,
      format('ALTER TABLE %s ', c.oid::regclass)
        || CASE tgenabled WHEN 'D' THEN 'DISABLE' WHEN 'R' THEN 'ENABLE REPLICA' WHEN 'A' THEN 'ENABLE ALWAYS' END
        || format(' TRIGGER %I', tgname) AS after
    FROM ${RELATIONS} JOIN pg_trigger t ON tgrelid = c.oid,
      LATERAL (SELECT format('DROP TRIGGER %I ON %s', tgname, c.oid::regclass) AS drop,
        CASE WHEN c.relkind = 'v' THEN NULL WHEN tgenabled = 'D' THEN 'Enable' ELSE 'Disable' END AS verb) s
    WHERE NOT tgisinternal AND tgparentid = 0 AND ${scope} ORDER BY c.relname, 1`,
  columns: [
    { label: 'Table', key: 'relation' },
    { label: 'Fires', key: 'fires' },
    { label: 'Function', key: 'function', mono: true, wide: true },
    { label: 'State', key: 'state' },
  ],
  create: Trigger,
  edit: Definition,
};

export const POLICIES: Kind = {
  title: 'Policies',
  noun: 'policy',
  select: (scope) => `
    SELECT polname AS name, c.oid AS table, c.oid::regclass AS relation, NOT polpermissive AS restrictive,
      CASE polcmd WHEN 'r' THEN 'SELECT' WHEN 'a' THEN 'INSERT' WHEN 'w' THEN 'UPDATE' WHEN 'd' THEN 'DELETE' ELSE 'ALL' END AS operation,
      (SELECT json_agg(rolname) FROM pg_roles WHERE oid = ANY (polroles)) AS roles,
      (SELECT coalesce(string_agg(rolname, ', '), 'PUBLIC') FROM pg_roles WHERE oid = ANY (polroles)) AS grantees,
      pg_get_expr(polqual, polrelid) AS using, pg_get_expr(polwithcheck, polrelid) AS check, obj_description(p.oid, 'pg_policy') AS comment,
      CASE WHEN NOT c.relrowsecurity THEN 'none: row security is off' WHEN polpermissive THEN 'permissive' ELSE 'restrictive' END AS effect,
      format('DROP POLICY %I ON %s', polname, c.oid::regclass) AS drop, ${address('pg_policy', 'p.oid')}
    FROM ${RELATIONS} JOIN pg_policy p ON polrelid = c.oid WHERE ${scope} ORDER BY c.relname, 1`,
  columns: [
    { label: 'Table', key: 'relation' },
    { label: 'Command', key: 'operation' },
    { label: 'Roles', key: 'grantees' },
    { label: 'Existing rows', key: 'using', mono: true, wide: true },
    { label: 'New rows', key: 'check', mono: true },
    { label: 'Effect', key: 'effect' },
  ],
  create: Policy,
  edit: Policy,
};

export const OF_TABLE = [COLUMNS, CONSTRAINTS, INDEXES, POLICIES, TRIGGERS];
