<script lang="ts">
  import { numbers, query } from '../../api/catalog';
  import { metrics, nodes, type Metric, type Node } from '../../api/node';
  import type { Value } from '../../api/session';
  import { propose } from '../../state/action.svelte';
  import { POLL_MS, Resource } from '../../state/resource.svelte';
  import Badge from '../../ui/Badge.svelte';
  import Bar from '../../ui/Bar.svelte';
  import { amount, bytes, integer, milliseconds, seconds } from '../../ui/format';
  import Loaded from '../../ui/Loaded.svelte';
  import Panel from '../../ui/Panel.svelte';
  import Search, { matches } from '../../ui/Search.svelte';
  import Table from '../../ui/Table.svelte';
  import Log from './Log.svelte';

  type Range = Record<'id' | 'leader' | 'voters' | 'tables' | 'bytes' | 'commits' | 'state', Value>;

  /** The first ranges always stay at the meta leader. */
  const FIXED_RANGES = 2;
  const members = new Resource(nodes, POLL_MS);
  const samples = new Resource(metrics, POLL_MS);
  const ranges = new Resource(
    () =>
      query<Range>(`SELECT id, leader, array_to_string(voters, ', ') AS voters, array_to_string(tables, ', ') AS tables, bytes,
      commits_per_second AS commits, concat_ws(': ', state, nullif(reason, '')) AS state FROM pg_ranges ORDER BY id`),
    POLL_MS,
  );
  const maxCommits = $derived(ranges.data?.reduce((max, it) => Math.max(max, Number(it.commits)), 0) ?? 0);
  const gateways = $derived(
    members.data?.filter((node) => node.gateway === 't' || node.role === 'leader').map(({ id }) => id) ?? [],
  );

  function changeState({ id, state, reason }: Node): void {
    if (state !== 'active') return propose(`Recommission node ${id}`, `SELECT pg_recommission_node(${id})`);
    const warning = reason ? ` Do not stop it yet, because ${reason}.` : '';
    propose(`Drain node ${id}`, `SELECT pg_drain_node(${id})`, {
      note: `It gives up its leaders and takes no new clients, also from this console, until it restarts or is recommissioned.${warning}`,
    });
  }

  function formatMetric(name: string, value: string): string {
    if (name.includes('_bytes')) return bytes(value);
    // The safe point is a timestamp, not a duration.
    if (name.includes('safe_point')) return value;
    if (/_seconds(_total|_sum)?(\{|$)/.test(name)) return seconds(value);
    return /^-?\d+$/.test(value) ? integer(value) : amount(value);
  }
</script>

{#snippet tables(row: Range)}{#if row.id === '1'}<span class="muted">Meta range</span>{:else}{row.tables}{/if}{/snippet}
{#snippet load(row: Range)}<Bar share={Number(row.commits) / maxCommits} text={amount(row.commits)} />{/snippet}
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
{#snippet measure({ name, value }: Metric)}
  <span title={value}>{formatMetric(name, value)}</span>
{/snippet}

<div class="page">
  <Loaded resource={members}>
    {#snippet children(all)}
      <div class="cards">
        {#each all.toSorted((a, b) => (a.locality ?? '').localeCompare(b.locality ?? '')) as node (node.id)}
          <Panel title="Node {node.id}" about={node.locality ?? ''}>
            {#snippet tools()}
              {#if node.state !== 'active'}<Badge tone="warning" text={node.state} />{/if}
              <Badge tone={node.role === 'leader' ? 'accent' : 'muted'} text={node.role} />
              {#if node.live}<Badge
                  tone={node.live === 't' ? 'good' : 'bad'}
                  text={node.live === 't' ? 'live' : 'down'}
                />{/if}
              {#if node.live === 't' && node.caught_up === 'f'}<Badge tone="warning" text="catching up" />{/if}
              {#if all.length > 1}<button class="small" onclick={() => changeState(node)}>
                  {node.state === 'active' ? 'Drain' : 'Recommission'}
                </button>{/if}
            {/snippet}
            <div class="figures padded">
              {#each [['Sessions', node.sessions], ['Ranges led', node.led_ranges], ['Lag, entries', node.lag]] as [name, value] (name)}
                <p><span class="muted">{name}</span><strong>{integer(value)}</strong></p>
              {/each}
            </div>
            <dl class="facts padded">
              {#if node.sql_address}<dt>SQL</dt>
                <dd>{node.sql_address}</dd>{/if}
              {#if node.address}<dt>RPC</dt>
                <dd>{node.address}</dd>{/if}
              {#if all.length > 1 && node.can_stop}<dt>Can stop</dt>
                <dd>{node.can_stop === 't' ? 'Yes' : `No, ${node.reason}`}</dd>{/if}
              <dt>Clock offset</dt>
              <dd>{milliseconds(node.clock_offset_ms)}</dd>
              <dt>Version</dt>
              <dd>{node.version}</dd>
            </dl>
          </Panel>
        {/each}
      </div>
    {/snippet}
  </Loaded>
  <Panel title="Ranges">
    <Loaded resource={ranges}>
      {#snippet children(rows)}
        <Table
          {rows}
          id="id"
          empty="There are no ranges."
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
  <Log />
  <Panel title="Metrics of this node">
    {#snippet tools()}<Search label="Find metrics" />{/snippet}
    <Loaded resource={samples}>
      {#snippet children(all)}
        <Table
          rows={all.filter(({ name, help }) => matches(name, help)).toSorted((a, b) => a.name.localeCompare(b.name))}
          empty="No metric was found."
          columns={[
            { label: 'Metric', key: 'name', mono: true },
            { label: 'Value', key: 'value', format: amount, cell: measure },
            { label: 'Meaning', key: 'help', wide: true },
          ]}
        />
      {/snippet}
    </Loaded>
  </Panel>
</div>

<style>
  .figures {
    display: grid;
    grid-template-columns: repeat(3, 1fr);
    border-bottom: 1px solid var(--border);
  }
  strong {
    display: block;
    font-size: 20px;
    line-height: 28px;
    font-variant-numeric: tabular-nums;
  }
</style>
