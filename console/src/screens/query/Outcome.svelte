<!-- The result of one statement. -->
<script lang="ts">
  import { openForm } from '../../state/action.svelte';
  import Badge from '../../ui/Badge.svelte';
  import ErrorBox from '../../ui/ErrorBox.svelte';
  import Export from '../../ui/Export.svelte';
  import ExportAll from '../../ui/ExportAll.svelte';
  import { milliseconds, plural } from '../../ui/format';
  import Grid from '../../ui/Grid.svelte';
  import Segments from '../../ui/Segments.svelte';
  import RowChart from '../chart/RowChart.svelte';
  import { isMeasure } from '../chart/series';
  import Cell from './Cell.svelte';
  import Profile from './Profile.svelte';
  import type { Outcome } from './tabs.svelte';

  let { outcome, preferred = $bindable() }: { outcome: Outcome; preferred: string } = $props();

  const { columns, rows, error, statement, params } = $derived(outcome);
  const views = $derived(['Rows', 'Profile', ...(columns?.some(isMeasure) ? ['Chart'] : [])]);
  const view = $derived(rows.length && views.includes(preferred) ? preferred : 'Rows');
  let opened = $state<{ row: number; column: number }>();

  function exportAll(): void {
    const note =
      'The query runs again, read-only and in a new session: without the settings, temporary tables and uncommitted changes of this tab.';
    openForm(ExportAll, { name: 'result', sql: statement.text, params, note });
  }
</script>

{#if outcome.notices.length}<pre class="note notices">{outcome.notices.join('\n')}</pre>{/if}
{#if error}
  <div class="padded grow"><ErrorBox {error} /></div>
{:else if !columns}
  <p class="empty mono">{outcome.tag}</p>
{:else if view === 'Chart'}
  <RowChart {columns} {rows} />
{:else if view === 'Profile'}
  <Profile {columns} {rows} />
{:else}
  <Grid {columns} {rows} onopen={(row, column) => (opened = { row, column })} />
{/if}
<div class="footer">
  <span role="status">
    {columns && !error ? `${plural(rows.length, 'row')} · ` : ''}{milliseconds(outcome.milliseconds)}
  </span>
  {#if outcome.truncated}<Badge tone="warning" text="Row limit reached" />{/if}
  {#if outcome.truncated && outcome.tag && !error}<span>The statement ran to its end: {outcome.tag}</span>{/if}
  <span class="grow"></span>
  {#if columns && !error}
    {#if rows.length}
      <Segments choices={views} bind:chosen={() => view, (chosen) => (preferred = chosen)} />
    {/if}
    <Export name="result" {columns} {rows} />
    {#if params && /^(SELECT|$)/.test(outcome.tag)}<button class="quiet" onclick={exportAll}>Export all</button>{/if}
  {/if}
</div>

{#if opened && columns}
  <Cell column={columns[opened.column]} value={rows[opened.row][opened.column]} onclose={() => (opened = undefined)} />
{/if}

<style>
  .notices {
    flex: none;
    max-height: 120px;
    overflow: auto;
    border-radius: 0;
  }
</style>
