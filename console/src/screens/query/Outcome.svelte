<!-- The result of one statement. -->
<script lang="ts">
  import { isNumeric } from '../../sql/values';
  import Badge from '../../ui/Badge.svelte';
  import ErrorBox from '../../ui/ErrorBox.svelte';
  import Export from '../../ui/Export.svelte';
  import { milliseconds, plural } from '../../ui/format';
  import Grid from '../../ui/Grid.svelte';
  import Segments from '../../ui/Segments.svelte';
  import Bars from './Bars.svelte';
  import Cell from './Cell.svelte';
  import Profile from './Profile.svelte';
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
      <Segments
        choices={['Rows', 'Profile', ...(columns.slice(1).some(isNumeric) ? ['Chart'] : [])]}
        bind:chosen={view}
      />
    {/if}
    <Export name="result" {columns} {rows} />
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
