<script lang="ts">
  import { entries, type Entry } from '../../api/catalog';
  import { identifier } from '../../sql/quote';
  import { openForm, propose } from '../../state/action.svelte';
  import { POLL_MS, Resource } from '../../state/resource.svelte';
  import Bar from '../../ui/Bar.svelte';
  import { ago, bytes, percent, seconds } from '../../ui/format';
  import Loaded from '../../ui/Loaded.svelte';
  import Panel from '../../ui/Panel.svelte';
  import Table from '../../ui/Table.svelte';
  import State from '../work/State.svelte';
  import type { Location } from './location';
  import NewSchedule from './NewSchedule.svelte';

  let { resource, onshow }: { resource: Resource<Entry[]>; onshow: (place: Location) => void } = $props();

  const running = new Resource(
    () => entries('SELECT kind, location, bytes_written, fraction_done FROM pg_stat_progress_backup'),
    POLL_MS,
  );

  function drop(name: string): void {
    propose(`Drop the schedule ${name}`, `DROP BACKUP SCHEDULE ${identifier(name)}`, {
      typedName: name,
      note: 'Its backups stay at the location.',
    });
  }
</script>

{#snippet stateOf(it: Entry)}<State state={it.error ? 'failing' : it.paused === 't' ? 'paused' : 'active'} />{/snippet}
{#snippet place({ location, error }: Entry)}<button
    class="link"
    onclick={() => onshow({ location, passphraseFile: '' })}
  >
    {location}
  </button>{#if error}<p class="bad">{error}</p>{/if}{/snippet}
{#snippet actions({ id, name, paused }: Entry)}
  {const verb = $derived(paused === 't' ? 'Resume' : 'Pause')}
  <span class="row">
    <button
      class="small"
      onclick={() => propose(`${verb} the schedule ${name}`, `SELECT pg_${verb.toLowerCase()}_job(${id})`)}
    >
      {verb}
    </button>
    <button class="small" onclick={() => drop(name)}>Drop</button>
  </span>
{/snippet}

<Panel title="Schedules">
  {#snippet tools()}<button class="primary" onclick={() => openForm(NewSchedule, { ondone: onshow })}>
      New schedule
    </button>{/snippet}
  <Loaded {resource} needs="a superuser">
    {#snippet children(rows)}
      <Table
        {rows}
        id="id"
        empty="There is no schedule. With one, a table can be restored as it was at any second."
        columns={[
          { label: 'Schedule', key: 'name' },
          { label: 'State', cell: stateOf },
          { label: 'Location', key: 'location', cell: place, wide: true },
          { label: 'Every', key: 'every', format: seconds },
          { label: 'Kept for', key: 'keep', format: seconds },
          { label: 'Last backup', key: 'last', format: ago },
          { label: 'Archived until', key: 'archived', format: ago },
          { label: 'Actions', cell: actions },
        ]}
      />
      {#each running.data ?? [] as it, at (at)}
        <div class="footer">
          <span class="grow clip">Writing a {it.kind} backup to {it.location}: {bytes(it.bytes_written)}</span>
          <Bar share={Number(it.fraction_done)} text={percent(it.fraction_done)} />
        </div>
      {/each}
    {/snippet}
  </Loaded>
</Panel>

<style>
  p {
    white-space: normal;
  }
</style>
