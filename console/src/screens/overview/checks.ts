// The checks of the Overview screen. Their thresholds are those of `packaging/monitoring/alerts.yaml`, applied to the present moment.

import { query } from '../../api/catalog';
import { metrics, nodes, type Metric, type Node } from '../../api/node';
import { percent, plural } from '../../ui/format';

export interface Problem {
  tone: 'warning' | 'bad';
  summary: string;
  action: string;
  screen?: string;
}

export interface Health {
  /** One sentence. */
  state: string;
  problems: Problem[];
}

/** Without a leader it runs no SQL, which would wait for one. */
export async function health(leader: number | null): Promise<Health> {
  const samples = await metrics();
  if (leader === null) {
    const action = 'Bring back a majority of the voters, or the network between them.';
    return {
      state: 'No statement can run.',
      problems: [{ tone: 'bad', summary: 'This node knows no leader.', action }, ...ofNode(samples)],
    };
  }
  const [members, ranges, work] = await Promise.all([nodes(), ofRanges(), ofWork()]);
  const live = members.filter((node) => node.live === 't').length;
  const state =
    members.length === 1
      ? 'The node is running.'
      : `${live} of ${members.length} nodes are live, and node ${leader} leads.`;
  return { state, problems: [...ranges, ...ofMembers(members), ...ofNode(samples), ...work] };
}

async function ofRanges(): Promise<Problem[]> {
  const states = await query<Record<'state' | 'count', string>>(
    `SELECT state, count(*) FROM pg_ranges WHERE state IN ('unavailable', 'under-replicated') GROUP BY 1 ORDER BY 1`,
  );
  return states.map(({ state, count }) => ({
    tone: state === 'unavailable' ? 'bad' : 'warning',
    summary: `${plural(Number(count), 'range')} ${count === '1' ? 'is' : 'are'} ${state}.`,
    action: 'Bring back the voters that are down, and stop no node that a range needs.',
    screen: 'cluster',
  }));
}

function ofMembers(members: Node[]): Problem[] {
  return members
    .filter((node) => node.live === 'f' || node.caught_up === 'f')
    .map((node) => {
      const [state, action] =
        node.live === 'f'
          ? ['does not respond, or its disk is full', 'Start it, or decommission it if it is gone for good.']
          : ['is catching up', 'Do not restart other nodes until it has caught up.'];
      return { tone: 'warning', summary: `Node ${node.id} ${state}.`, action, screen: 'cluster' };
    });
}

function ofNode(samples: Metric[]): Problem[] {
  const value = (name: string): number => Number(samples.find((it) => it.name === `phantomdb_${name}`)?.value);
  const disk = value('disk_free_bytes') / value('disk_total_bytes');
  const connections = value('connections') / value('connections_limit');
  const files = value('open_files') / value('open_files_limit');
  const isAboveBudget = value('memory_resident_bytes') > 1.25 * value('memory_budget_bytes') + 2 ** 28;
  const checks: [boolean, Problem['tone'], string, string][] = [
    [
      disk < 0.1,
      'bad',
      `This node has ${percent(disk)} of its disk left.`,
      'Enlarge the volume or drop tables, and end old transactions.',
    ],
    [
      connections > 0.8,
      'warning',
      `${percent(connections)} of the connections are taken.`,
      'Shrink the pools, or raise --max-connections.',
    ],
    [
      files > 0.9,
      'warning',
      `This node has ${percent(files)} of its file descriptors open.`,
      'Raise the limit and restart the node.',
    ],
    [
      isAboveBudget,
      'warning',
      'This node holds much more memory than --memory.',
      'Close idle sessions, or lower --memory.',
    ],
  ];
  return checks.filter(([fires]) => fires).map(([, tone, summary, action]) => ({ tone, summary, action }));
}

async function ofWork(): Promise<Problem[]> {
  const [counts] = await query<Record<string, string>>(`
    SELECT (SELECT count(*) FROM pg_sagas WHERE state = 'stuck') AS sagas,
           (SELECT count(*) FROM pg_jobs WHERE error IS NOT NULL AND command NOT LIKE 'BACKUP SCHEDULE %') AS jobs,
           (SELECT count(*) FROM pg_backup_schedules WHERE error IS NOT NULL) AS schedules,
           (SELECT count(*) FROM pg_stat_activity WHERE cardinality(pg_blocking_pids(pid)) > 0
              AND query_start < now() - interval '5s') AS sessions`);
  const problems: [string, string, string, string, string][] = [
    [counts.sagas, 'saga', 'stuck', 'Repair what the step fails on, then retry, skip or abort it.', 'work'],
    [counts.jobs, 'job', 'failing', 'Its error says why.', 'work'],
    [counts.schedules, 'backup schedule', 'failing', 'Its error says why.', 'backups'],
    [counts.sessions, 'session', 'waiting for a lock', 'The root of the blocking tree holds it.', 'activity'],
  ];
  return problems
    .filter(([count]) => count !== '0')
    .map(([count, noun, state, action, screen]) => ({
      tone: 'warning',
      summary: `${plural(Number(count), noun)} ${count === '1' ? 'is' : 'are'} ${state}.`,
      action,
      screen,
    }));
}
