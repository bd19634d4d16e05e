<!-- The indexes that the workload lacks, and what new ones have done for it. -->
<script lang="ts">
  import { propose } from '../../state/action.svelte';
  import { Resource } from '../../state/resource.svelte';
  import { href } from '../../state/route.svelte';
  import { amount, integer, milliseconds, plural } from '../../ui/format';
  import Loaded from '../../ui/Loaded.svelte';
  import Panel from '../../ui/Panel.svelte';
  import Table from '../../ui/Table.svelte';
  import { effects, missing, type Effect, type Missing } from './indexes';

  const EFFECT_MS = 10_000;
  const advice = new Resource(missing);
  const measured = new Resource(effects, EFFECT_MS);
</script>

{#snippet helps(row: Missing)}
  <a href={href('statements', { id: row.first, range: '1d' })}>{plural(Number(row.statements), 'statement')}</a>
{/snippet}
{#snippet build({ relation, definition }: Missing)}
  <button
    class="small"
    onclick={() =>
      propose(`Index ${relation}`, definition.replace('CREATE INDEX', 'CREATE INDEX CONCURRENTLY'), {
        note: 'Its measured effect appears here once statements use it.',
      })}
  >
    Review fix
  </button>
{/snippet}
{#snippet reads(row: Effect)}{milliseconds(row.read_before)} → {milliseconds(row.read_after)}{/snippet}
{#snippet writes(row: Effect)}{milliseconds(row.write_before)} → {milliseconds(row.write_after)}{/snippet}
{#snippet undo({ index, name }: Effect)}
  <button class="small" onclick={() => propose(`Take back ${index}`, `DROP INDEX ${index}`, { typedName: name })}>
    Take back
  </button>
{/snippet}

<Panel title="Missing indexes" about="By the planner's estimates for the statements of the last day">
  <Loaded resource={advice}>
    {#snippet children(rows)}
      <Table
        {rows}
        empty="No index would make a statement much cheaper."
        columns={[
          { label: 'Index', key: 'definition', mono: true, wide: true },
          { label: 'Helps', cell: helps },
          { label: 'Times cheaper', key: 'factor', format: amount },
          { label: 'Would have saved', key: 'saved', format: milliseconds },
          { label: 'Actions', cell: build },
        ]}
      />
    {/snippet}
  </Loaded>
</Panel>
{#if measured.data?.length}
  <Panel title="Effect of new indexes" about="Measured mean times of the same statements, without and with the index">
    <Table
      rows={measured.data}
      id="index"
      empty=""
      columns={[
        { label: 'Index', key: 'index', mono: true, wide: true },
        { label: 'Calls with it', key: 'calls', format: integer },
        { label: 'Its reads', cell: reads },
        { label: 'Writes of its table', cell: writes },
        { label: 'Actions', cell: undo },
      ]}
    />
  </Panel>
{/if}
