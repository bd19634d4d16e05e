<script lang="ts">
  import { rangeSeconds, refreshInterval } from '../../state/range';
  import { Resource } from '../../state/resource.svelte';
  import { param, setParams } from '../../state/route.svelte';
  import Bar from '../../ui/Bar.svelte';
  import { integer, milliseconds, percent } from '../../ui/format';
  import Loaded from '../../ui/Loaded.svelte';
  import Panel from '../../ui/Panel.svelte';
  import RangePicker from '../../ui/RangePicker.svelte';
  import Search, { matches } from '../../ui/Search.svelte';
  import Table from '../../ui/Table.svelte';
  import Warnings from '../../ui/Warnings.svelte';
  import Details from './Details.svelte';
  import { ranked, type Statement } from './history';

  /** A smaller change of the mean time is not colored. */
  const NOTABLE = 0.25;

  let limit = $state(500);
  const resource = new Resource(() => ranked(rangeSeconds(), limit), refreshInterval);
  const total = $derived(resource.data?.rows.reduce((sum, it) => sum + Number(it.total), 0) ?? 0);
  const opened = $derived(resource.data?.rows.find((it) => it.id === param('id')));
</script>

{#snippet text(row: Statement)}
  {#if row.id}
    <button class="link" onclick={() => setParams({ id: row.id ?? '' })}><span class="clip">{row.query}</span></button>
  {:else}<span class="muted">All others</span>{/if}
{/snippet}
{#snippet change({ change }: Statement)}
  {#if change === null}<span class="muted">new</span>
  {:else}<span class={{ bad: Number(change) > NOTABLE, good: Number(change) < -NOTABLE }}>
      {Number(change) > 0 ? '+' : ''}{percent(change)}
    </span>{/if}
{/snippet}
{#snippet share(row: Statement)}<Bar share={Number(row.total) / total} text={milliseconds(row.total)} />{/snippet}

<div class="page">
  {#if opened?.id}{#key opened.id}<Details id={opened.id} statement={opened} />{/key}{/if}
  <Panel title="Statements by total time" about="On all nodes. The change is that of the mean since the span before.">
    {#snippet tools()}<Search label="Find statements" /><RangePicker />{/snippet}
    <Loaded {resource}>
      {#snippet children(found)}
        <Warnings of={found} />
        <Table
          rows={found.rows.filter((it) => matches(it.query, it.roles))}
          id="id"
          bind:limit
          empty="No statement was found in this time range."
          columns={[
            { label: 'Statement', key: 'query', cell: text, mono: true, wide: true },
            { label: 'Calls', key: 'calls', format: integer },
            { label: 'Errors', key: 'errors', format: integer },
            { label: 'Rows', key: 'rows', format: integer },
            { label: 'Mean', key: 'mean', format: milliseconds },
            { label: 'Change', key: 'change', format: percent, cell: change },
            { label: 'Total', key: 'total', format: milliseconds, cell: share },
          ]}
        />
      {/snippet}
    </Loaded>
  </Panel>
</div>

<style>
  button.link,
  button.link:hover:enabled {
    max-width: 100%;
    color: inherit;
  }
</style>
