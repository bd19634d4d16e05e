<script lang="ts">
  import { numbers, query } from '../../api/catalog';
  import { nodes } from '../../api/node';
  import { propose } from '../../state/action.svelte';
  import { POLL_MS, Resource } from '../../state/resource.svelte';
  import { param, setParams } from '../../state/route.svelte';
  import Badge from '../../ui/Badge.svelte';
  import Bar from '../../ui/Bar.svelte';
  import { amount, bytes, integer } from '../../ui/format';
  import Loaded from '../../ui/Loaded.svelte';
  import Panel from '../../ui/Panel.svelte';
  import Table from '../../ui/Table.svelte';
  import RangeMap from './RangeMap.svelte';
  import { hotRanges, type Range } from './load';

  /** The first ranges always stay at the meta leader. */
  const FIXED_RANGES = 2;
  const members = new Resource(nodes, POLL_MS);
  const ranges = new Resource(
    () =>
      query<Range>(`SELECT id, leader, learners, array_to_string(voters, ', ') AS voters, array_to_string(tables, ', ') AS tables, bytes,
      commits_per_second AS commits, concat_ws(': ', state, nullif(reason, '')) AS state FROM pg_ranges ORDER BY id`),
    POLL_MS,
  );
  const maxCommits = $derived(ranges.data?.reduce((max, it) => Math.max(max, Number(it.commits)), 0) ?? 0);
  const gateways = $derived(
    members.data?.filter((node) => node.gateway === 't' || node.role === 'leader').map(({ id }) => id) ?? [],
  );
  const hot = $derived(hotRanges(ranges.data ?? []));
</script>

{#snippet tables(row: Range)}{#if row.id === '1'}<span class="muted">Meta range</span>{:else}{row.tables}{/if}{/snippet}
{#snippet load(row: Range)}{#if hot.has(row)}<Badge tone="bad" text="hot" />{/if}
  <Bar share={Number(row.commits) / maxCommits} text={amount(row.commits)} />{/snippet}
{#snippet move(row: Range)}
  <span class="row">
    {#each numbers(row.voters).filter((id) => id !== row.leader && Number(row.id) > FIXED_RANGES && gateways.includes(id)) as id (id)}
      <button
        class="small"
        onclick={() => propose(`Let node ${id} lead range ${row.id}`, `SELECT pg_move_leader(${row.id}, ${id})`)}
      >
        Move to {id}
      </button>
    {/each}
  </span>
{/snippet}

<Panel title="Map" about="Choose a range to see its replicas and tables">
  <Loaded resource={members}>
    {#snippet children(all)}<RangeMap nodes={all} ranges={ranges.data ?? []} {hot} />{/snippet}
  </Loaded>
</Panel>
<Panel title="Ranges">
  {#snippet tools()}{#if param('id')}<button onclick={() => setParams({ id: undefined })}>
        Show all
      </button>{/if}{/snippet}
  <Loaded resource={ranges}>
    {#snippet children(rows)}
      <Table
        rows={rows.filter(({ id }) => !param('id') || id === param('id'))}
        id="id"
        empty="This range does not exist."
        columns={[
          { label: 'Range', key: 'id', format: String },
          { label: 'Tables', key: 'tables', cell: tables, wide: true },
          { label: 'Leader', key: 'leader', format: integer },
          { label: 'Voters', key: 'voters' },
          { label: 'State', key: 'state' },
          { label: 'Size', key: 'bytes', format: bytes },
          { label: 'Commits /s', key: 'commits', format: amount, cell: load },
          { label: 'Actions', cell: move },
        ]}
      />
    {/snippet}
  </Loaded>
</Panel>
