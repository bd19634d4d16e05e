// Arranges the server's checks (`pg_checks`) for the Overview screen. The console has no check of its own.

import { entries, type Entry } from '../../api/catalog';
import { diagnostic } from '../../api/http';
import { metrics, nodes } from '../../api/node';

const STATUSES = ['problem', 'warning', 'unknown'] as const;

/** A check that fails, or all the checks that are unknown for one reason. */
export interface Item {
  status: (typeof STATUSES)[number];
  /** This is the name of the check, as in `pg_checks` and the metrics. */
  check?: string;
  findings: string[];
  advice: string;
  screen?: string;
  /** The screen shows it in this database. */
  database?: string;
}

export interface Health {
  /** One sentence. */
  state: string;
  items: Item[];
}

/** The screen that shows more about a topic. */
const SCREENS: Record<string, string | undefined> = {
  nodes: 'cluster',
  ranges: 'cluster',
  replication: 'cluster',
  versions: 'cluster',
  backups: 'backups',
  jobs: 'work',
  sagas: 'work',
  slots: 'work',
  transactions: 'activity',
  connections: 'activity',
};

const LIST = new Intl.ListFormat('en-GB');

/** A finding that begins with a qualified name keeps its case. */
function sentence(text: string): string {
  return `${text.replace(/^[a-z](?=[a-z]*[ ,])/, (letter) => letter.toUpperCase())}.`;
}

function groups(rows: Entry[], key: (row: Entry) => string): Entry[][] {
  const byKey = new Map<string, Entry[]>();
  for (const row of rows) byKey.set(key(row), [...(byKey.get(key(row)) ?? []), row]);
  return [...byKey.values()];
}

function failing(rows: Entry[]): Item {
  const [{ status, name, topic, advice, datname }] = rows;
  const findings = rows.map(({ finding }) => sentence(finding));
  return { status: status as Item['status'], check: name, findings, advice, screen: SCREENS[topic], database: datname };
}

function unknown(subjects: string[], reason: string): Item {
  const findings = [sentence(`${LIST.format(new Set(subjects))} could not be checked in full`)];
  return { status: 'unknown', findings, advice: sentence(reason) };
}

async function checks(): Promise<Item[]> {
  const rows = await entries(
    `SELECT name, topic, status, datname, finding, advice FROM pg_checks WHERE status <> 'ok'`,
  );
  return STATUSES.flatMap((status) => {
    const own = rows.filter((row) => row.status === status);
    if (status !== 'unknown') return groups(own, (row) => `${row.name} ${row.datname}`).map(failing);
    return groups(own, (row) => row.finding).map((same) =>
      unknown(
        same.map((row) => row.topic),
        same[0].finding,
      ),
    );
  });
}

/** No SQL runs, but the node's metrics still name its own checks that fail. */
async function withoutLeader(): Promise<Health> {
  const advice = 'Bring back a majority of the voters, or the network between them.';
  const items: Item[] = [{ status: 'problem', findings: ['This node knows no leader.'], advice }];
  for (const { name, value } of await metrics()) {
    const check = /^phantomdb_check_findings\{check="(\w+)"/.exec(name)?.[1];
    if (check && value !== '0')
      items.push({ status: 'warning', check, findings: ['A check fails on this node.'], advice: '' });
  }
  return { state: 'No statement can run.', items };
}

export async function health(leader: number | null): Promise<Health> {
  if (leader === null) return withoutLeader();
  const failed = (error: unknown): Item[] => [unknown(['the cluster'], diagnostic(error).message)];
  const [members, items] = await Promise.all([nodes(), checks().catch(failed)]);
  const live = members.filter((node) => node.live === 't').length;
  const state =
    members.length === 1
      ? 'The node is running.'
      : `${live} of ${members.length} nodes are live, and node ${leader} leads.`;
  return { state, items };
}
