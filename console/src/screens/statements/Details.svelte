<!-- One statement: its latency by plan, and its captured executions. -->
<script lang="ts">
  import { propose } from '../../state/action.svelte';
  import { rangeSeconds, refreshInterval } from '../../state/range';
  import { POLL_MS, Resource } from '../../state/resource.svelte';
  import { href, setParams } from '../../state/route.svelte';
  import Chart from '../../ui/Chart.svelte';
  import { ago, integer, milliseconds } from '../../ui/format';
  import Loaded from '../../ui/Loaded.svelte';
  import Panel from '../../ui/Panel.svelte';
  import Table from '../../ui/Table.svelte';
  import { parse } from '../plan/steps';
  import Tree from '../plan/Tree.svelte';
  import { captures, latencies, plans, type Statement } from './history';
  import { runnable } from './runnable';

  let { id, statement }: { id: string; statement: Statement } = $props();

  /** A chart has three colors. */
  const MAX_CHARTED = 3;
  const used = new Resource(
    () => Promise.all([plans(rangeSeconds(), id), latencies(rangeSeconds(), id)]),
    refreshInterval,
  );
  const CAPTURES_PER_PAGE = 5;
  let shown = $state(CAPTURES_PER_PAGE);
  const captured = new Resource(() => captures(id, shown + 1), POLL_MS);
  let threshold = $state(0);

  function capture(): void {
    propose('Capture the next slow execution', `SELECT pg_capture(${id}, '${threshold || 0} ms')`, {
      note: 'Each node keeps its next one within a day, with its parameter values.',
    });
  }
</script>

<Panel title="Statement" about="Run by {statement.roles}">
  {#snippet tools()}
    <label class="row muted">Slower than <input type="number" min="0" bind:value={threshold} /> ms</label>
    <button onclick={capture}>Capture</button>
    <a class="button" href={href('plan', { sql: runnable(statement.query ?? '') })}>Open in Plan</a>
    <button class="quiet" onclick={() => setParams({ id: undefined })}>Close</button>
  {/snippet}
  <Loaded resource={used}>
    {#snippet children([all, history])}
      {const rows = $derived(all.map((it, at) => ({ ...it, name: `plan ${at + 1}` })))}
      {const series = $derived(Object.fromEntries(rows.slice(0, MAX_CHARTED).map((it) => [it.id, it.name])))}
      <div class="padded stack">
        <pre>{statement.query}</pre>
        {#key Object.keys(series).join()}<Chart title="Mean latency" {history} {series} format={milliseconds} />{/key}
      </div>
      <Table
        {rows}
        empty="It has not run in this time range."
        columns={[
          { label: 'Plan', key: 'name' },
          { label: 'Reads', key: 'plan', mono: true, wide: true },
          { label: 'Calls', key: 'calls', format: integer },
          { label: 'Mean', key: 'mean', format: milliseconds },
          { label: 'Worst p99', key: 'p99', format: milliseconds },
          { label: 'Last used', key: 'last', format: ago },
        ]}
      />
    {/snippet}
  </Loaded>
</Panel>
{#each captured.data?.slice(0, shown) ?? [] as it (it.time)}
  <Panel title="Capture of {it.time}" about="{milliseconds(it.total)}, of which {milliseconds(it.lock_wait)} for locks">
    <div class="padded stack">
      <pre>{it.query}</pre>
      <dl class="facts">
        {#if it.parameters}<dt>Parameters</dt>
          <dd class="mono">{it.parameters}</dd>{/if}
        {#if it.error}<dt>Error</dt>
          <dd class="bad">{it.error}</dd>{/if}
        <dt>Settings</dt>
        <dd>{it.settings}</dd>
      </dl>
      {#if it.plan}<Tree title="Plan of {it.time}" plan={parse(it.plan)} />{/if}
    </div>
  </Panel>
{/each}
{#if (captured.data?.length ?? 0) > shown}
  <div><button onclick={() => (shown += CAPTURES_PER_PAGE)}>Show older captures</button></div>
{/if}

<style>
  input {
    width: 72px;
  }
  label {
    white-space: nowrap;
  }
</style>
