// The rules of the Advice screen. They read the catalog and the statistics views, and never plan a statement.

import { query, USER_SCHEMA } from '../../api/catalog';

export interface Finding {
  subject: string;
  detail: string;
  fix?: string;
  /** The name to type before a fix that drops something. */
  drops?: string;
}

interface Rule {
  title: string;
  why: string;
  /** Returns the fields of findings. */
  sql: string;
}

const INDEXES = `pg_index i JOIN pg_class c ON c.oid = i.indexrelid JOIN pg_namespace n ON n.oid = c.relnamespace`;
const DROP_INDEX = `format('DROP INDEX %s', c.oid::regclass) AS fix, c.relname AS drops`;
/** An index that enforces nothing. */
const IS_OPTIONAL = `${USER_SCHEMA} AND i.indisvalid AND NOT (i.indisunique OR i.indisexclusion OR c.relispartition)`;
/** Whether the first columns of the index `i` are those of the foreign key `k`, in any order. */
const COVERS_KEY = `i.indrelid = k.conrelid AND i.indisvalid AND i.indpred IS NULL
  AND (string_to_array(i.indkey::text, ' ')::int2[])[1:cardinality(k.conkey)] @> k.conkey`;

const RULES: Rule[] = [
  {
    title: 'Foreign keys without an index',
    why: 'Deleting a referenced row reads the whole referencing table.',
    sql: `SELECT k.conrelid::regclass AS subject, format('%s references %s', names.list, k.confrelid::regclass) AS detail,
            format('CREATE INDEX %sON %s (%s)', CASE c.relkind WHEN 'r' THEN 'CONCURRENTLY ' END, k.conrelid::regclass, names.list) AS fix
          FROM pg_constraint k JOIN pg_class c ON c.oid = k.conrelid JOIN pg_namespace n ON n.oid = c.relnamespace,
            LATERAL (SELECT string_agg(quote_ident(attname), ', ' ORDER BY array_position(k.conkey, attnum)) AS list
                     FROM pg_attribute WHERE attrelid = k.conrelid AND attnum = ANY (k.conkey)) names
          WHERE k.contype = 'f' AND k.conparentid = 0 AND ${USER_SCHEMA}
            AND NOT EXISTS (SELECT FROM pg_index i WHERE ${COVERS_KEY})`,
  },
  {
    title: 'Duplicate indexes',
    why: 'Every write maintains both.',
    sql: `SELECT c.oid::regclass AS subject, format('same definition as %s', min(o.indexrelid)::regclass) AS detail, ${DROP_INDEX}
          FROM ${INDEXES} JOIN pg_index o ON o.indrelid = i.indrelid AND o.indisvalid AND (o.indisunique OR o.indexrelid < i.indexrelid)
          WHERE ${IS_OPTIONAL}
            AND substring(pg_get_indexdef(o.indexrelid) FROM ' USING .*') = substring(pg_get_indexdef(c.oid) FROM ' USING .*')
          GROUP BY c.oid, c.relname`,
  },
  {
    title: 'Indexes without scans',
    why: 'The counters restart with the leader and omit follower reads, so check before you drop one.',
    sql: `SELECT c.oid::regclass AS subject, format('no scan, while other paths read %s %s times', i.indrelid::regclass, t.seq_scan + t.idx_scan) AS detail, ${DROP_INDEX}
          FROM ${INDEXES} JOIN pg_stat_user_indexes s ON s.indexrelid = c.oid JOIN pg_stat_user_tables t ON t.relid = i.indrelid
          WHERE ${IS_OPTIONAL} AND s.idx_scan = 0 AND t.seq_scan + t.idx_scan >= 1000
            AND NOT EXISTS (SELECT FROM pg_constraint k WHERE k.contype = 'f' AND ${COVERS_KEY})`,
  },
  {
    title: 'Large tables that are mostly scanned',
    why: 'Unless the scans are reports, a statement may lack an index.',
    sql: `SELECT relid::regclass AS subject, format('%s sequential scans of about %s rows', seq_scan, n_live_tup) AS detail
          FROM pg_stat_user_tables WHERE n_live_tup >= 10000 AND seq_scan >= 100 AND seq_scan > coalesce(idx_scan, 0)`,
  },
  {
    title: 'Sequences near their end',
    why: 'Inserts fail when a sequence is exhausted.',
    sql: `SELECT format('%I.%I', schemaname, sequencename) AS subject, format('at %s of %s', last_value, max_value) AS detail
          FROM pg_sequences WHERE NOT cycle AND increment_by > 0 AND max_value::numeric - last_value < 0.25 * (max_value::numeric - start_value)`,
  },
  {
    title: 'Old transactions',
    why: 'They hold locks, and keep old row versions from being removed.',
    sql: `SELECT format('session %s', pid) AS subject, format('open for %s', date_trunc('second', now() - xact_start)) AS detail,
            format('SELECT pg_terminate_backend(%s)', pid) AS fix
          FROM pg_stat_activity WHERE xact_start < now() - interval '5min'
          UNION ALL SELECT format('prepared transaction %L', gid), format('prepared %s ago', date_trunc('second', now() - prepared)), NULL
          FROM pg_prepared_xacts WHERE prepared < now() - interval '5min'`,
  },
  {
    title: 'Scheduled backups',
    why: 'Replication does not protect against a wrong DELETE.',
    sql: `SELECT 'this cluster' AS subject, 'no active schedule; see CREATE BACKUP SCHEDULE' AS detail
          WHERE current_setting('is_superuser') = 'on' AND NOT EXISTS (SELECT FROM pg_backup_schedules WHERE NOT paused)`,
  },
];

export function advise(): Promise<(Rule & { findings: Finding[] })[]> {
  return Promise.all(
    RULES.map(async (rule) => ({ ...rule, findings: await query<Finding>(`${rule.sql} ORDER BY 1, 2`) })),
  );
}
