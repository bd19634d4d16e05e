<script lang="ts">
  import { query } from '../../api/catalog';
  import type { Value } from '../../api/session';
  import { propose } from '../../state/action.svelte';
  import { POLL_MS, Resource } from '../../state/resource.svelte';
  import Bar from '../../ui/Bar.svelte';
  import { ago, percent } from '../../ui/format';
  import Loaded from '../../ui/Loaded.svelte';
  import Panel from '../../ui/Panel.svelte';
  import Table from '../../ui/Table.svelte';
  import State from './State.svelte';

  type Job = Record<'id' | 'command' | 'state', string> & Record<'target' | 'detail' | 'done' | 'age', Value>;

  const resource = new Resource(
    () =>
      query<Job>(`
      SELECT jobid AS id, command, state, coalesce(error, phase) AS detail, tuples_done::float8 / nullif(tuples_total, 0) AS done,
             CASE WHEN datname = current_database() THEN relid::regclass::text ELSE 'in ' || datname END AS target,
             extract(epoch FROM now() - job_start) AS age
      FROM pg_jobs WHERE jobid NOT IN (SELECT jobid FROM pg_backup_schedules) ORDER BY jobid`),
    POLL_MS,
  );
</script>

{#snippet stateOf(job: Job)}<State state={job.state} />{/snippet}
{#snippet progress(job: Job)}<Bar share={Number(job.done)} text={percent(job.done)} />{/snippet}
{#snippet actions({ id, state }: Job)}
  <span class="row">
    {#each state === 'failed' ? ['Cancel'] : [state === 'paused' ? 'Resume' : 'Pause', 'Cancel'] as verb (verb)}
      <button class="small" onclick={() => propose(`${verb} job ${id}`, `SELECT pg_${verb.toLowerCase()}_job(${id})`)}>
        {verb}
      </button>
    {/each}
  </span>
{/snippet}

<Panel title="Jobs" about="Index builds and table rewrites">
  <Loaded {resource}>
    {#snippet children(rows)}
      <Table
        {rows}
        id="id"
        empty="No job is running."
        columns={[
          { label: 'Job', key: 'id', format: String },
          { label: 'Command', key: 'command' },
          { label: 'Table', key: 'target' },
          { label: 'State', key: 'state', cell: stateOf },
          { label: 'Phase or error', key: 'detail', wide: true },
          { label: 'Started', key: 'age', format: ago },
          { label: 'Progress', key: 'done', format: percent, cell: progress },
          { label: 'Actions', cell: actions },
        ]}
      />
    {/snippet}
  </Loaded>
</Panel>
