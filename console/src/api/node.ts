// What the node reports about itself and its cluster.

import { query } from './catalog';
import { fetchOk, request, type Schemas } from './http';
import type { Value } from './session';

export function status(): Promise<Schemas['Status']> {
  return request('GET', 'status');
}

export function history(seconds: number): Promise<Schemas['History']> {
  return request('GET', `history?seconds=${seconds}`);
}

export interface Metric {
  /** With its labels. */
  name: string;
  value: string;
  help: string;
}

/** The samples of `/metrics`, without histogram buckets. */
export async function metrics(): Promise<Metric[]> {
  const samples: Metric[] = [];
  let help = '';
  for (const line of (await (await fetchOk('/metrics')).text()).split('\n')) {
    const space = line.lastIndexOf(' ');
    if (line.startsWith('# HELP ')) help = line.split(' ').slice(3).join(' ').replaceAll('`', '');
    else if (space > 0 && !line.startsWith('#') && !line.includes('_bucket{')) {
      samples.push({ name: line.slice(0, space), value: line.slice(space + 1), help });
    }
  }
  return samples;
}

export interface Node {
  id: string;
  address: string;
  sql_address: string;
  locality: Value;
  state: string;
  role: string;
  live: Value;
  lag: Value;
  version: string;
  clock_offset_ms: Value;
  gateway: Value;
  led_ranges: Value;
  sessions: Value;
  /** This column and the next two are absent if the session runs on a node of an older version. */
  caught_up?: Value;
  can_stop?: Value;
  reason?: Value;
}

export function nodes(): Promise<Node[]> {
  return query(`SELECT * FROM pg_nodes WHERE state <> 'removed' ORDER BY id`);
}
