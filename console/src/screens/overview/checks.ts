// The checks of the Overview screen. Their thresholds are those of `packaging/monitoring/alerts.yaml`, applied to the present moment.

import { entries } from '../../api/catalog';
import { diagnostic } from '../../api/http';
import { metrics, nodes, type Metric, type Node } from '../../api/node';
import { percent, plural } from '../../ui/format';

export interface Finding {
  /** A check that could not run is `unknown`. */
  severity: 'critical' | 'warning' | 'unknown';
  summary: string;
  action: string;
  screen?: string;
  /** The screen shows it in this database. */
  database?: string;
}

export interface Health {
  /** One sentence. */
  state: string;
  findings: Finding[];
}

/** A check that counts the rows of `source`, which should have none. */
interface Count extends Omit<Finding, 'summary'> {
  noun: string;
  state: string;
  source: string;
}

const VOTERS = 'Bring back the voters that are down, and stop no node that a range needs.';
const SCHEDULES = { noun: 'backup schedule', screen: 'backups' };
const RANGES = { noun: 'range', screen: 'cluster' };
const SLOTS = { noun: 'replication slot', screen: 'work' };
/** By default the limit is a tenth of the leader's disk. `$1` is the size of this node's, which is usually the same. */
const SLOT_LIMIT = `coalesce(nullif(pg_size_bytes(current_setting('max_slot_wal_keep_size')), -1), $1::float8 / 10)`;
const COUNTS: Count[] = [
  {
    ...RANGES,
    severity: 'critical',
    state: 'unavailable',
    source: `ranges WHERE state = 'unavailable'`,
    action: VOTERS,
  },
  {
    ...RANGES,
    severity: 'warning',
    state: 'under-replicated',
    source: `ranges WHERE state = 'under-replicated'`,
    action: VOTERS,
  },
  {
    ...RANGES,
    severity: 'warning',
    state: 'not placed as asked, so rows may be outside their regions',
    source: `ranges WHERE state = 'unmet'`,
    action: 'Add nodes, or change the tablespace.',
  },
  {
    ...SLOTS,
    severity: 'critical',
    state: 'lost',
    source: `pg_replication_slots WHERE wal_status = 'lost'`,
    action: 'Drop it, create a new one, and copy the tables again.',
  },
  {
    ...SLOTS,
    severity: 'warning',
    state: 'close to being lost',
    source: `pg_replication_slots WHERE wal_status <> 'lost' AND safe_wal_size < ${SLOT_LIMIT} / 2`,
    action: 'Restart its consumer, or drop it.',
  },
  {
    ...SCHEDULES,
    severity: 'critical',
    state: 'failing',
    source: 'pg_backup_schedules WHERE error IS NOT NULL',
    action: 'Its error says why.',
  },
  {
    ...SCHEDULES,
    severity: 'warning',
    state: 'paused',
    source: 'pg_backup_schedules WHERE paused',
    action: 'It takes no backups until it is resumed.',
  },
  {
    ...SCHEDULES,
    severity: 'critical',
    state: 'overdue',
    source: `pg_backup_schedules WHERE last_backup < now() - 2 * every - interval '10min'`,
    action: 'See whether it is paused, failing or slow.',
  },
  {
    ...SCHEDULES,
    severity: 'warning',
    state: 'still without a backup',
    source: 'pg_backup_schedules WHERE last_backup IS NULL',
    action: 'Nothing can be restored from it before the first one ends.',
  },
  {
    ...SCHEDULES,
    severity: 'critical',
    state: 'more than a minute behind with the archive',
    source: `pg_backup_schedules WHERE archived_until < now() - interval '1min'`,
    action: 'Check that the location is reachable and fast enough.',
  },
  {
    noun: 'job',
    screen: 'work',
    severity: 'warning',
    state: 'failing',
    source: `pg_jobs WHERE error IS NOT NULL AND command NOT LIKE 'BACKUP SCHEDULE %'`,
    action: 'Its error says why.',
  },
  {
    noun: 'session',
    screen: 'activity',
    severity: 'warning',
    state: 'waiting for a lock',
    source: `pg_stat_activity WHERE cardinality(pg_blocking_pids(pid)) > 0 AND coalesce(query_start < now() - interval '5s', true)`,
    action: 'The root of the blocking tree holds it.',
  },
];

export function counted(count: number, noun: string): string {
  return `${plural(count, noun)} ${count === 1 ? 'is' : 'are'}`;
}

export function unknown(subject: string, action: string): Finding {
  return { severity: 'unknown', summary: `${subject} could not be checked.`, action };
}

function valueOf(samples: Metric[], name: string): number {
  return Number(samples.find((it) => it.name === `phantomdb_${name}`)?.value);
}

/** Without a leader it runs no SQL, which would wait for one. */
export async function health(leader: number | null): Promise<Health> {
  const samples = await metrics();
  if (leader === null) {
    const action = 'Bring back a majority of the voters, or the network between them.';
    return {
      state: 'No statement can run.',
      findings: [{ severity: 'critical', summary: 'This node knows no leader.', action }, ...ofNode(samples)],
    };
  }
  const failed = (error: unknown): Finding[] => [
    unknown('Ranges, slots, backups, jobs and sessions', diagnostic(error).message),
  ];
  const [members, others] = await Promise.all([nodes(), ofCluster(samples).catch(failed)]);
  const live = members.filter((node) => node.live === 't').length;
  const state =
    members.length === 1
      ? 'The node is running.'
      : `${live} of ${members.length} nodes are live, and node ${leader} leads.`;
  return { state, findings: [...ofMembers(members), ...ofTolerance(members), ...ofNode(samples), ...others] };
}

async function ofCluster(samples: Metric[]): Promise<Finding[]> {
  const counts = COUNTS.map(({ source }, at) => `(SELECT count(*) FROM ${source}) AS "${at}"`);
  const [found] = await entries(
    `
    SELECT * FROM (WITH ranges AS MATERIALIZED (SELECT state FROM pg_ranges) SELECT ${counts.join(', ')},
      (SELECT count(*) FROM pg_stat_activity)::float8 / current_setting('max_connections')::int AS connections) c`,
    [String(valueOf(samples, 'disk_total_bytes'))],
  );
  const findings: Finding[] = COUNTS.flatMap((check, at) =>
    found[at] === '0' ? [] : { ...check, summary: `${counted(Number(found[at]), check.noun)} ${check.state}.` },
  );
  if (Number(found.connections) <= 0.8) return findings;
  const summary = `${percent(found.connections)} of the connections are taken.`;
  return [...findings, { severity: 'warning', summary, action: 'Shrink the pools, or raise --max-connections.' }];
}

function ofMembers(members: Node[]): Finding[] {
  return members
    .filter((node) => node.live === 'f' || node.caught_up === 'f')
    .map((node) => {
      const [state, action] =
        node.live === 'f'
          ? ['does not respond, or its disk is full', 'Start it, or decommission it if it is gone for good.']
          : ['is catching up', 'Do not restart other nodes until it has caught up.'];
      return { severity: 'warning', summary: `Node ${node.id} ${state}.`, action, screen: 'cluster' };
    });
}

function ofTolerance(members: Node[]): Finding[] {
  if (members.length === 1) return [];
  const live = members.filter((node) => node.live !== 'f');
  if (live.some((node) => !node.can_stop))
    return [unknown('Whether another node may fail', 'The leader does not report it.')];
  const needed = live.filter((node) => node.can_stop === 'f');
  if (!needed.length) return [];
  const summary = `One more failure would stop statements: that of node ${needed.map(({ id }) => id).join(' or ')}.`;
  return [
    {
      severity: 'warning',
      summary,
      action: `Node ${needed[0].id} cannot stop, because ${needed[0].reason}.`,
      screen: 'cluster',
    },
  ];
}

function ofNode(samples: Metric[]): Finding[] {
  const value = (name: string): number => valueOf(samples, name);
  const disk = value('disk_free_bytes') / value('disk_total_bytes');
  const files = value('open_files') / value('open_files_limit');
  const memory = value('memory_resident_bytes') / (1.25 * value('memory_budget_bytes') + 2 ** 28);
  /** Each check has its subject, and a number that is negative if it fails. */
  const checks: [string, number, Finding['severity'], string, string][] = [
    [
      'disk',
      disk - 0.1,
      'critical',
      `has ${percent(disk)} of its disk left`,
      'Enlarge the volume or drop tables, and end old transactions.',
    ],
    [
      'file descriptors',
      0.9 - files,
      'warning',
      `has ${percent(files)} of its file descriptors open`,
      'Raise the limit and restart the node.',
    ],
    [
      'memory',
      1 - memory,
      'warning',
      'holds much more memory than --memory',
      'Close idle sessions, or lower --memory.',
    ],
  ];
  return checks.flatMap(([subject, margin, severity, state, action]) => {
    if (Number.isNaN(margin)) return unknown(`The ${subject} of this node`, 'The system does not report it.');
    return margin < 0 ? { severity, summary: `This node ${state}.`, action } : [];
  });
}
