<script lang="ts">
  import { queryWithWarnings } from '../../api/catalog';
  import { SPAN } from '../../api/history';
  import { rangeSeconds, refreshInterval } from '../../state/range';
  import { Resource } from '../../state/resource.svelte';
  import Badge from '../../ui/Badge.svelte';
  import Loaded from '../../ui/Loaded.svelte';
  import Panel from '../../ui/Panel.svelte';
  import RangePicker from '../../ui/RangePicker.svelte';
  import Segments from '../../ui/Segments.svelte';
  import Table from '../../ui/Table.svelte';
  import Warnings from '../../ui/Warnings.svelte';

  type Line = Record<'time' | 'node' | 'level' | 'text', string>;

  let limit = $state(500);
  let levels = $state('All');
  const resource = new Resource(
    () =>
      queryWithWarnings<Line>(
        `SELECT to_char(l.time AT TIME ZONE 'UTC', 'Mon DD HH24:MI:SS') AS time, node, lower(level) AS level,
           concat_ws(' ', message, nullif(fields::text, '{}')) AS text
         FROM pg_log(${SPAN}) l WHERE $2 = 'All' OR level <> 'INFO' ORDER BY l.time DESC LIMIT ${limit}`,
        [String(rangeSeconds()), levels],
      ),
    refreshInterval,
  );
</script>

{#snippet level({ level }: Line)}
  <Badge tone={level === 'error' ? 'bad' : level === 'warn' ? 'warning' : 'muted'} text={level} />
{/snippet}

<Panel title="Log" about="The lines of all nodes, the latest first">
  {#snippet tools()}<Segments choices={['All', 'Problems']} bind:chosen={levels} /><RangePicker />{/snippet}
  <Loaded {resource} needs="a superuser">
    {#snippet children(found)}
      <Warnings of={found} />
      <Table
        rows={found.rows}
        page={25}
        bind:limit
        empty="Nothing was logged in this time range."
        columns={[
          { label: 'Time, UTC', key: 'time' },
          { label: 'Node', key: 'node', format: String },
          { label: 'Level', key: 'level', cell: level },
          { label: 'Line', key: 'text', mono: true, wide: true },
        ]}
      />
    {/snippet}
  </Loaded>
</Panel>
