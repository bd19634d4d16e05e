// Turns the output of `EXPLAIN (FORMAT JSON)` into a list of steps.

import { ApiError } from '../../api/http';
import { withSession, type Value } from '../../api/session';
import { literal } from '../../sql/quote';

interface Request {
  sql: string;
  params: Value[];
  analyze: boolean;
  /** Empty for the session's setting. */
  executor: string;
  /** Further options of EXPLAIN. */
  options: string[];
}

interface PlanNode {
  'Node Type': string;
  'Plan Rows': number;
  'Actual Rows'?: number;
  'Actual Loops'?: number;
  'Actual Total Time'?: number;
  'Sample Columns'?: string[];
  'Sample Rows'?: { Values: Value[] }[];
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
  sample?: { columns: string[]; rows: Value[][] };
}

export interface FollowStep {
  Step: string;
  Aliases: string[];
  Condition: string | null;
  Rows: number | null;
}

type Times = Record<'Calls' | 'Total Time' | 'Own Time', number>;
type Line = { Line: number | null; Statement: string; Source: string | null };
export type FunctionProfile = Times & { Function: string; Lines: (Line & Times)[] };
export type TraceStep = Line & {
  Function: string;
  Depth: number;
  'Begins Call': boolean;
  /** Those that have changed. */
  Variables: { Name: string; Value: Value }[];
};

export interface Plan {
  steps: Step[];
  planning?: number;
  execution?: number;
  triggers: { 'Trigger Name': string; Time: number; Calls: number }[];
  follow: FollowStep[];
  functions: FunctionProfile[];
  trace: TraceStep[];
  omittedSteps: number;
}

/** An estimate that is off by this factor is marked. */
export const MISESTIMATE = 10;
/** Shown elsewhere in a step, or without meaning here. */
const HIDDEN =
  /^(Node Type|Plans|Plan |Actual |Sample |Relation Name|Index Name|Alias|Parent Relationship|Parallel Aware|Async Capable|Partial Mode|Scan Direction|Operation|Startup Cost|Total Cost)/;

/** With `analyze`, the statement runs in a transaction that is rolled back. Aborting `signal` cancels it. */
export function explain(
  database: string,
  { sql, params, analyze, executor, options }: Request,
  signal: AbortSignal,
): Promise<Plan> {
  return withSession(database, async (session) => {
    signal.addEventListener('abort', () => void session.cancel());
    await session.execute('BEGIN');
    if (executor) await session.execute(`SET LOCAL phantom.executor = ${literal(executor)}`);
    signal.throwIfAborted();
    const { rows, error } = await session.run({
      sql: `EXPLAIN (${[`ANALYZE ${analyze}`, 'FORMAT JSON', ...options]}) ${sql}`,
      params,
      dry_run: true,
    });
    if (error) throw new ApiError(error);
    return parse(rows.map(([text]) => text).join('\n'));
  });
}

export function parse(json: string): Plan {
  const [found] = JSON.parse(json);
  if (!found.Plan) throw new Error('This statement has no plan.');
  const trace = found.Trace ?? [];
  const omittedSteps = trace.at(-1)?.['Omitted Steps'] ?? 0;
  return {
    steps: flatten(found.Plan, 0, 0),
    planning: found['Planning Time'],
    execution: found['Execution Time'],
    triggers: found.Triggers ?? [],
    follow: found.Follow ?? [],
    functions: found.Functions ?? [],
    trace: omittedSteps ? trace.slice(0, -1) : trace,
    omittedSteps,
  };
}

/** The variables of the call that the step `at` belongs to, before that step. */
export function variablesAt(steps: TraceStep[], at: number): [string, Value][] {
  const own = steps.slice(0, at + 1).filter(({ Depth }) => Depth === steps[at].Depth);
  const changes = own.slice(own.findLastIndex((step) => step['Begins Call'])).flatMap((step) => step.Variables);
  return [...new Map(changes.map(({ Name, Value }) => [Name, Value]))];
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
    sample: node['Sample Columns'] && {
      columns: node['Sample Columns'],
      rows: (node['Sample Rows'] ?? []).map(({ Values }) => Values),
    },
  };
  return [step, ...below];
}

/** Actual rows over estimated rows, or the reverse if that is larger. */
export function estimateError({ estimate, measured }: Step): number {
  const ratio = Math.max(measured?.rows ?? estimate, 1) / Math.max(estimate, 1);
  return Math.max(ratio, 1 / ratio);
}
