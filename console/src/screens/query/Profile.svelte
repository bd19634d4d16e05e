<!-- A summary of each column, over the rows that the result has. -->
<script lang="ts">
  import type { Column, Value } from '../../api/session';
  import { isNumeric, typeName } from '../../sql/values';
  import { Resource } from '../../state/resource.svelte';
  import Bar from '../../ui/Bar.svelte';
  import { integer, percent } from '../../ui/format';
  import Loaded from '../../ui/Loaded.svelte';
  import Table from '../../ui/Table.svelte';
  import { profile, type ColumnProfile } from './profile';

  let { columns, rows }: { columns: Column[]; rows: Value[][] } = $props();

  type Line = ColumnProfile & { name: string; type: string };

  const MAX_CHARS = 200;
  const resource = new Resource(() => summarize(columns, rows));

  async function summarize(columns: Column[], rows: Value[][]): Promise<Line[]> {
    const lines: Line[] = [];
    for (const [at, column] of columns.entries()) {
      // Money prints with symbols and separators.
      const type = typeName(column);
      lines.push({ name: column.name, type, ...(await profile(rows, at, isNumeric(column) && type !== 'money')) });
    }
    return lines;
  }
</script>

{#snippet nulls({ nulls }: Line)}<Bar share={nulls / rows.length} text={percent(nulls / rows.length)} />{/snippet}
{#snippet min(line: Line)}<span title={line.min}>{line.min}</span>{/snippet}
{#snippet max(line: Line)}<span title={line.max}>{line.max}</span>{/snippet}
{#snippet mode({ mode }: Line)}
  {#if mode}
    <span class="muted">{integer(mode.count)} ×</span>
    {#if mode.value}{mode.value.slice(0, MAX_CHARS)}{:else}<i class="muted">empty</i>{/if}
  {/if}
{/snippet}

<div class="profile">
  <Loaded {resource}>
    {#snippet children(lines)}
      <Table
        rows={lines}
        empty="The result has no columns."
        columns={[
          { label: 'Column', key: 'name' },
          { label: 'Type', key: 'type' },
          { label: 'NULL', key: 'nulls', format: integer, cell: nulls },
          { label: 'Distinct', key: 'distinct', format: integer },
          { label: 'Minimum', format: String, cell: min, mono: true },
          { label: 'Maximum', format: String, cell: max, mono: true },
          { label: 'Most frequent', cell: mode, mono: true, wide: true },
        ]}
      />
    {/snippet}
  </Loaded>
</div>

<style>
  .profile {
    flex: 1;
    min-height: 0;
    overflow: auto;
  }
</style>
