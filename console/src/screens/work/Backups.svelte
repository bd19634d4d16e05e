<script lang="ts">
  import { query } from '../../api/catalog';
  import type { Value } from '../../api/session';
  import { propose } from '../../state/action.svelte';
  import { POLL_MS, Resource } from '../../state/resource.svelte';
  import Bar from '../../ui/Bar.svelte';
  import { ago, bytes, percent, seconds } from '../../ui/format';
  import Loaded from '../../ui/Loaded.svelte';
  import Panel from '../../ui/Panel.svelte';
  import Table from '../../ui/Table.svelte';
  import State from './State.svelte';

  type Schedule = Record<'id' | 'name' | 'paused', string> &
    Record<'location' | 'every' | 'last' | 'archived' | 'error', Value>;
  type Progress = Record<'kind' | 'location' | 'bytes_written' | 'fraction_done', Value>;

  const resource = new Resource(
    () =>
      Promise.all([
        query<Schedule>(`
        SELECT jobid AS id, name, location, paused, error, extract(epoch FROM every) AS every,
               extract(epoch FROM now() - last_backup) AS last, extract(epoch FROM now() - archived_until) AS archived
        FROM pg_backup_schedules ORDER BY name`),
        query<Progress>('SELECT kind, location, bytes_written, fraction_done FROM pg_stat_progress_backup'),
      ]),
    POLL_MS,
  );
</script>

{#snippet stateOf(it: Schedule)}<State
    state={it.error ? 'failing' : it.paused === 't' ? 'paused' : 'active'}
  />{/snippet}
{#snippet place(it: Schedule)}{it.location} <span class="bad">{it.error}</span>{/snippet}
{#snippet actions({ id, name, paused }: Schedule)}
  {const verb = $derived(paused === 't' ? 'Resume' : 'Pause')}
  <button
    class="small"
    onclick={() => propose(`${verb} the schedule ${name}`, `SELECT pg_${verb.toLowerCase()}_job(${id})`)}
  >
    {verb}
  </button>
{/snippet}

<Panel title="Backups">
  <Loaded {resource} needs="a superuser">
    {#snippet children([rows, running])}
      <Table
        {rows}
        id="id"
        empty="Your role sees no schedule. A superuser creates one with CREATE BACKUP SCHEDULE."
        columns={[
          { label: 'Schedule', key: 'name' },
          { label: 'State', cell: stateOf },
          { label: 'Location', key: 'error', cell: place, wide: true },
          { label: 'Every', key: 'every', format: seconds },
          { label: 'Last backup', key: 'last', format: ago },
          { label: 'Archived until', key: 'archived', format: ago },
          { label: 'Actions', cell: actions },
        ]}
      />
      {#each running as it, at (at)}
        <div class="footer">
          <span class="grow clip">Writing a {it.kind} backup to {it.location}: {bytes(it.bytes_written)}</span>
          <Bar share={Number(it.fraction_done)} text={percent(it.fraction_done)} />
        </div>
      {/each}
    {/snippet}
  </Loaded>
</Panel>
