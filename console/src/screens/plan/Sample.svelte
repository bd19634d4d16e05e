<!-- The first rows that have left a step, one at a time. -->
<script lang="ts">
  import type { Value } from '../../api/session';

  let { columns, rows }: { columns: string[]; rows: Value[][] } = $props();

  let turns = $state(0);
  const at = $derived(turns % rows.length);
</script>

<p>
  <button class="small" disabled={rows.length === 1} title="Next row" onclick={() => (turns += 1)}>
    Row {at + 1} of {rows.length}
  </button>
  {#each columns as name, column (column)}
    <span>
      <span class="muted">{name}</span>
      <code class={{ muted: rows[at][column] === null }}>{rows[at][column] ?? 'NULL'}</code>
    </span>
  {/each}
</p>

<style>
  p {
    display: flex;
    flex-wrap: wrap;
    align-items: center;
    column-gap: 12px;
    margin: 4px 0;
    font-size: 12px;
  }
</style>
