<!-- A bar for each row: the first column labels it, and a numeric column gives its length. -->
<script lang="ts">
  import type { Column, Value } from '../../api/session';
  import { isNumeric } from '../../sql/values';

  let { columns, rows }: { columns: Column[]; rows: Value[][] } = $props();

  const MAX_BARS = 200;
  let chosen = $derived(columns.findLastIndex(isNumeric));
  const shown = $derived(rows.slice(0, MAX_BARS));
  const lengths = $derived(shown.map((row) => Number(row[chosen])).map((it) => (Number.isFinite(it) ? it : 0)));
  const [min, max] = $derived([Math.min(0, ...lengths), Math.max(0, ...lengths)]);
  const scale = $derived(100 / (max - min || 1));
</script>

<div class="chart padded stack">
  <div class="row">
    <select aria-label="Column" bind:value={chosen}>
      {#each columns as column, at (at)}{#if at > 0 && isNumeric(column)}<option value={at}>
            {column.name}
          </option>{/if}{/each}
    </select>
    <span class="muted">by {columns[0].name}{rows.length > MAX_BARS ? `, first ${MAX_BARS} rows` : ''}</span>
  </div>
  <div class="bars mono">
    {#each shown as row, at (at)}
      <span class="clip">{row[0] ?? 'NULL'}</span>
      <span class="value">{row[chosen] ?? 'NULL'}</span>
      <span
        class="bar"
        style:margin-left="{(Math.min(lengths[at], 0) - min) * scale}%"
        style:width="{Math.abs(lengths[at]) * scale}%"
      ></span>
    {/each}
  </div>
</div>

<style>
  .chart {
    flex: 1;
    min-height: 0;
    overflow: auto;
  }
  .bars {
    display: grid;
    grid-template-columns: fit-content(240px) max-content 1fr;
    align-items: center;
    gap: 4px 12px;
  }
  .value {
    text-align: right;
  }
  .bar {
    height: 14px;
    border-radius: 2px;
    background: var(--accent);
  }
</style>
