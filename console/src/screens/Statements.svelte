<script lang="ts">
  import { MARK, query } from '../api/catalog';
  import type { Value } from '../api/session';
  import { propose } from '../state/action.svelte';
  import { POLL_MS, Resource } from '../state/resource.svelte';
  import { href } from '../state/route.svelte';
  import Bar from '../ui/Bar.svelte';
  import Dialog from '../ui/Dialog.svelte';
  import { integer, milliseconds, percent } from '../ui/format';
  import Loaded from '../ui/Loaded.svelte';
  import Panel from '../ui/Panel.svelte';
  import Search, { matches } from '../ui/Search.svelte';
  import Table from '../ui/Table.svelte';

  type Statement = Record<
    'query' | 'role' | 'calls' | 'rows' | 'total' | 'mean' | 'min' | 'max' | 'deviation',
    string
  > & { plan: Value };

  const MAX_STATEMENTS = 500;

  /** `schema` is that of the extension, and absent if it is not installed. */
  async function load(): Promise<{ schema?: string; statements: Statement[] }> {
    const [extension] = await query<{ schema: string }>(
      `SELECT extnamespace::regnamespace AS schema FROM pg_extension WHERE extname = 'pg_stat_statements'`,
    );
    if (!extension) return { statements: [] };
    const statements = await query<Statement>(
      `
      SELECT query, pg_get_userbyid(userid) AS role, calls, rows, total_exec_time AS total, mean_exec_time AS mean,
             min_exec_time AS min, max_exec_time AS max, stddev_exec_time AS deviation, plan
      FROM ${extension.schema}.pg_stat_statements NATURAL LEFT JOIN ${extension.schema}.pg_stat_statements_plans
      WHERE dbid = (SELECT oid FROM pg_database WHERE datname = current_database()) AND calls > 0 AND strpos(query, $1) = 0
      ORDER BY total_exec_time DESC LIMIT ${MAX_STATEMENTS}`,
      [MARK],
    );
    return { ...extension, statements };
  }

  const resource = new Resource(load, POLL_MS);
  const total = $derived(resource.data?.statements.reduce((sum, it) => sum + Number(it.total), 0) ?? 0);
  let opened = $state.raw<Statement>();
</script>

{#snippet text(row: Statement)}<button class="link" onclick={() => (opened = row)}>
    <span class="clip">{row.query}</span>
  </button>{/snippet}
{#snippet share(row: Statement)}<Bar
    share={Number(row.total) / total}
    text={percent(Number(row.total) / total)}
  />{/snippet}

<div class="page">
  <Panel
    title="Statements by total time"
    about="On the node that runs your session, since its last reset, restart or change of leader"
  >
    {#snippet tools()}
      {const schema = $derived(resource.data?.schema)}
      <Search label="Find statements" />
      <button
        disabled={!schema}
        onclick={() =>
          propose('Reset the statistics', `SELECT ${schema}.pg_stat_statements_reset()`, {
            note: 'This affects all databases.',
          })}
      >
        Reset
      </button>
    {/snippet}
    <Loaded {resource}>
      {#snippet children({ schema, statements })}
        {#if schema}
          <Table
            rows={statements.filter((it) => matches(it.query, it.role))}
            empty="No statement was found."
            columns={[
              { label: 'Statement', key: 'query', cell: text, mono: true, wide: true },
              { label: 'Role', key: 'role' },
              { label: 'Calls', key: 'calls', format: integer },
              { label: 'Rows', key: 'rows', format: integer },
              { label: 'Mean', key: 'mean', format: milliseconds },
              { label: 'Max', key: 'max', format: milliseconds },
              { label: 'Total', key: 'total', format: milliseconds },
              { label: 'Share', key: 'total', format: percent, cell: share },
            ]}
          />
        {:else}
          <div class="empty stack">
            <p>The server counts statements already. This database needs an extension to show them.</p>
            <p>
              <button
                class="primary"
                onclick={() => propose('Create the extension', 'CREATE EXTENSION pg_stat_statements')}
              >
                Create extension
              </button>
            </p>
          </div>
        {/if}
      {/snippet}
    </Loaded>
  </Panel>
</div>

{#if opened}
  <Dialog title="Statement" onclose={() => (opened = undefined)}>
    <pre>{opened.query}</pre>
    <dl class="facts">
      <dt>Role</dt>
      <dd>{opened.role}</dd>
      <dt>Calls</dt>
      <dd>{integer(opened.calls)}, with {integer(opened.rows)} rows</dd>
      <dt>Mean time</dt>
      <dd>{milliseconds(opened.mean)} ± {milliseconds(opened.deviation)}</dd>
      <dt>Range</dt>
      <dd>{milliseconds(opened.min)} to {milliseconds(opened.max)}</dd>
      {#if opened.plan}<dt>Latest plan</dt>
        <dd class="mono">{opened.plan}</dd>{/if}
    </dl>
    <div><a class="button" href={href('plan', { sql: opened.query })}>Open in Plan</a></div>
  </Dialog>
{/if}

<style>
  button.link,
  button.link:hover:enabled {
    max-width: 100%;
    color: inherit;
  }
</style>
