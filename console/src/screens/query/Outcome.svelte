<!-- The result of one statement. -->
<script lang="ts">
  import { isNumeric } from '../../sql/values';
  import Badge from '../../ui/Badge.svelte';
  import Dialog from '../../ui/Dialog.svelte';
  import ErrorBox from '../../ui/ErrorBox.svelte';
  import Export from '../../ui/Export.svelte';
  import { milliseconds, plural } from '../../ui/format';
  import Grid from '../../ui/Grid.svelte';
  import Bars from './Bars.svelte';
  import type { Outcome } from './tabs.svelte';

  let { outcome }: { outcome: Outcome } = $props();

  const { columns, rows, error } = $derived(outcome);
  let view = $state('Rows');
  let opened = $state<{ row: number; column: number }>();
</script>

{#if outcome.notices.length}<pre class="note notices">{outcome.notices.join('\n')}</pre>{/if}
{#if error}
  <div class="padded grow"><ErrorBox {error} /></div>
{:else if !columns}
  <p class="empty mono">{outcome.tag}</p>
{:else if view === 'Chart'}
  <Bars {columns} {rows} />
{:else}
  <Grid {columns} {rows} onopen={(row, column) => (opened = { row, column })} />
{/if}
<div class="footer">
  <span role="status">
    {columns && !error ? `${plural(rows.length, 'row')} · ` : ''}{milliseconds(outcome.milliseconds)}
  </span>
  {#if outcome.truncated}<Badge tone="warning" text="Row limit reached" />{/if}
  <span class="grow"></span>
  {#if columns && !error}
    {#if columns.slice(1).some(isNumeric)}
      <div class="segments">
        {#each ['Rows', 'Chart'] as it (it)}<button aria-pressed={view === it} onclick={() => (view = it)}>
            {it}
          </button>{/each}
      </div>
    {/if}
    <Export name="result" {columns} {rows} />
  {/if}
</div>

{#if opened && columns}
  <Dialog title={columns[opened.column].name} onclose={() => (opened = undefined)}>
    {const value = $derived(rows[opened.row][opened.column])}
    {#if value === null}<p class="muted">The value is NULL.</p>{:else}<textarea
        class="mono"
        aria-label="Value"
        rows="12"
        readonly
        {value}></textarea>{/if}
  </Dialog>
{/if}

<style>
  .notices {
    flex: none;
    max-height: 120px;
    overflow: auto;
    border-radius: 0;
  }
</style>
