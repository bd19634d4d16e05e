<!-- A chart of the user's rows, with the choice of its kind and columns. -->
<script lang="ts">
  import type { Column, Value } from '../../api/session';
  import Badge from '../../ui/Badge.svelte';
  import { seriesColor } from '../../ui/colors';
  import Segments from '../../ui/Segments.svelte';
  import Plot from './Plot.svelte';
  import { firstChoice, isMeasure, plot, type Choice } from './series';

  let { columns, rows }: { columns: Column[]; rows: Value[][] } = $props();

  // The choice outlives a result, so that a query that runs again keeps its chart.
  const key = $derived(`chart ${JSON.stringify(columns)}`);
  let choice: Choice = $derived(JSON.parse(sessionStorage.getItem(key) ?? 'null') ?? firstChoice(columns));
  const plotted = $derived(plot(columns, rows, choice));

  function choose(changes: Partial<Choice>): void {
    choice = { ...choice, ...changes };
    sessionStorage.setItem(key, JSON.stringify(choice));
  }
</script>

{#snippet options()}{#each columns as { name }, at (at)}<option value={at}>{name}</option>{/each}{/snippet}

<div class="toolbar">
  <Segments choices={['Bar', 'Line', 'Scatter']} bind:chosen={() => choice.kind, (kind) => choose({ kind })} />
  <span class="muted">X</span>
  <select aria-label="X axis" bind:value={() => choice.x, (x) => choose({ x })}>{@render options()}</select>
  <span class="muted">Y</span>
  {#each columns as column, at (at)}
    {#if isMeasure(column)}
      <label class="row">
        <input
          type="checkbox"
          bind:checked={
            () => choice.ys.includes(at),
            (on) => choose({ ys: on ? [...choice.ys, at] : choice.ys.filter((y) => y !== at) })
          }
        />{column.name}
      </label>
    {/if}
  {/each}
  <span class="grow"></span>
  <span class="muted">Series by</span>
  <select
    aria-label="Series by"
    bind:value={() => choice.split ?? -1, (at) => choose({ split: at < 0 ? undefined : at })}
  >
    <option value={-1}>nothing</option>{@render options()}
  </select>
</div>
<figure class="pane">
  <figcaption class="row wrap padded">
    {#each plotted.series as { name }, at (at)}<span class="key clip" style:border-color="var({seriesColor(at)})">
        {name}
      </span>{/each}
    {#each plotted.notes as text (text)}<Badge tone="warning" {text} />{/each}
  </figcaption>
  {#if plotted.series.some(({ points }) => points.some(({ y }) => !Number.isNaN(y)))}<Plot
      kind={choice.kind}
      {plotted}
    />
  {:else}<p class="empty">The chosen columns have no values to draw.</p>{/if}
</figure>

<style>
  figcaption {
    gap: 4px 16px;
    padding-bottom: 0;
  }
  .key {
    max-width: 320px;
    padding-left: 6px;
    border-left: 12px solid;
    line-height: 16px;
  }
</style>
