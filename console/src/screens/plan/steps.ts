// Turns the output of `EXPLAIN (FORMAT JSON)` into a list of steps.

import { withSession, type Value } from '../../api/session';
import { literal } from '../../sql/quote';

interface Request {
  sql: string;
  params: Value[];
  analyze: boolean;
  /** Empty for the session's setting. */
  executor: string;
}

interface PlanNode {
  'Node Type': string;
  'Plan Rows': number;
  'Actual Rows'?: number;
  'Actual Loops'?: number;
  'Actual Total Time'?: number;
  Plans?: PlanNode[];
  [property: string]: unknown;
}

export interface Step {
  depth: number;
  title: string;
  target: string;
  properties: [string, string][];
  estimate: number;
  /** Absent unless the server has measured this step. Times are milliseconds. */
  measured?: { rows: number; total: number; own: number; start: number };
}

export interface Plan {
  steps: Step[];
  planning?: number;
  execution?: number;
  /** The plan was analyzed, but only as a whole. */
  hasTotalsOnly: boolean;
}

/** An estimate that is off by this factor is marked. */
export const MISESTIMATE = 10;
/** Shown elsewhere in a step, or without meaning here. */
const HIDDEN =
  /^(Node Type|Plans|Plan |Actual |Relation Name|Index Name|Alias|Parent Relationship|Parallel Aware|Async Capable|Partial Mode|Scan Direction|Operation|Startup Cost|Total Cost)/;

/** With `analyze`, the statement runs in a transaction that is rolled back. Aborting `signal` cancels it. */
export function explain(
  database: string,
  { sql, params, analyze, executor }: Request,
  signal: AbortSignal,
): Promise<Plan> {
  return withSession(database, async (session) => {
    signal.addEventListener('abort', () => void session.cancel());
    await session.execute('BEGIN');
    if (executor) await session.execute(`SET LOCAL phantom.executor = ${literal(executor)}`);
    signal.throwIfAborted();
    const { rows } = await session.execute(`EXPLAIN (ANALYZE ${analyze}, FORMAT JSON) ${sql}`, params);
    return parse(rows.map(([text]) => text).join('\n'));
  });
}

export function parse(json: string): Plan {
  const [{ Plan: root, 'Planning Time': planning, 'Execution Time': execution }] = JSON.parse(json);
  if (!root) throw new Error('This statement has no plan.');
  const hasTotalsOnly = execution !== undefined && !!root.Plans?.length && repeatsRoot(root, root);
  const steps = flatten(root, 0, 0).map((step, at) =>
    hasTotalsOnly && at > 0 ? { ...step, measured: undefined } : step,
  );
  return { steps, planning, execution, hasTotalsOnly };
}

/** A modification reports the whole statement's rows and time for every step. */
function repeatsRoot(node: PlanNode, root: PlanNode): boolean {
  const isSame = node['Actual Total Time'] === root['Actual Total Time'] && node['Actual Rows'] === root['Actual Rows'];
  return isSame && (node.Plans ?? []).every((child) => repeatsRoot(child, root));
}

function totalTime(node: PlanNode): number {
  return (node['Actual Total Time'] ?? 0) * (node['Actual Loops'] ?? 1);
}

function flatten(node: PlanNode, depth: number, start: number): Step[] {
  const [total, rows] = [totalTime(node), node['Actual Rows']];
  let end = start;
  const below = (node.Plans ?? []).flatMap((child) =>
    flatten(child, depth + 1, (end += totalTime(child)) - totalTime(child)),
  );
  const step: Step = {
    depth,
    title: String(node.Operation ?? node['Node Type']),
    target: [node['Relation Name'], node['Index Name']].filter(Boolean).join(' using '),
    properties: Object.entries(node)
      .filter(([name]) => !HIDDEN.test(name))
      .map(([name, value]) => [name, [value].flat().join(', ')]),
    estimate: node['Plan Rows'],
    measured: rows === undefined ? undefined : { rows, total, own: Math.max(total - (end - start), 0), start },
  };
  return [step, ...below];
}

/** Actual rows over estimated rows, or the reverse if that is larger. */
export function estimateError({ estimate, measured }: Step): number {
  const ratio = Math.max(measured?.rows ?? estimate, 1) / Math.max(estimate, 1);
  return Math.max(ratio, 1 / ratio);
}
