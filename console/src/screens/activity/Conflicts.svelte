<script lang="ts">
  import { queryWithWarnings } from '../../api/catalog';
  import { SPAN } from '../../api/history';
  import type { Value } from '../../api/session';
  import { utc } from '../../sql/time';
  import { rangeSeconds, refreshInterval } from '../../state/range';
  import { Resource } from '../../state/resource.svelte';
  import { setParams } from '../../state/route.svelte';
  import Badge from '../../ui/Badge.svelte';
  import { ago, milliseconds } from '../../ui/format';
  import Loaded from '../../ui/Loaded.svelte';
  import Panel from '../../ui/Panel.svelte';
  import RangePicker from '../../ui/RangePicker.svelte';
  import Table from '../../ui/Table.svelte';
  import Warnings from '../../ui/Warnings.svelte';

  type Conflict = Record<'age' | 'seen' | 'kind' | 'query', string> & Record<'object' | 'waited' | 'blocker', Value>;

  let limit = $state(200);
  const resource = new Resource(
    () =>
      queryWithWarnings<Conflict>(
        `SELECT extract(epoch FROM now() - time) AS age, extract(epoch FROM time) * 1000 + coalesce(wait_time, 0) + 100 AS seen,
           kind, concat_ws(' ', relname, key) AS object, wait_time AS waited, query, blocker_query AS blocker
         FROM pg_conflicts(${SPAN}) ORDER BY time DESC LIMIT ${limit}`,
        [String(rangeSeconds())],
      ),
    refreshInterval,
  );
</script>

{#snippet kind(row: Conflict)}<Badge tone={row.kind === 'lock wait' ? 'warning' : 'bad'} text={row.kind} />{/snippet}
{#snippet statements({ query, blocker }: Conflict)}
  <span class="clip">{query}</span>{#if blocker}<span class="clip muted" title={blocker}>against {blocker}</span>{/if}
{/snippet}
{#snippet show(row: Conflict)}<button class="small" onclick={() => setParams({ at: utc(Number(row.seen)) })}>
    Show
  </button>{/snippet}

<Panel title="Conflicts" about="Long waits that have ended, deadlocks and serialization failures">
  {#snippet tools()}<RangePicker />{/snippet}
  <Loaded {resource}>
    {#snippet children(found)}
      <Warnings of={found} />
      <Table
        rows={found.rows}
        bind:limit
        empty="There was none in this time range."
        columns={[
          { label: 'When', key: 'age', format: ago },
          { label: 'Kind', key: 'kind', cell: kind },
          { label: 'Over', key: 'object', mono: true },
          { label: 'Waited', key: 'waited', format: milliseconds },
          { label: 'Statements', key: 'query', cell: statements, mono: true, wide: true },
          { label: 'Actions', cell: show },
        ]}
      />
    {/snippet}
  </Loaded>
</Panel>

<style>
  span.clip {
    display: block;
  }
</style>
