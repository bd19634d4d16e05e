<!-- What can be restored from one location. -->
<script lang="ts">
  import { label, type Entry } from '../../api/catalog';
  import { utc } from '../../sql/time';
  import { openForm } from '../../state/action.svelte';
  import { POLL_MS, Resource } from '../../state/resource.svelte';
  import { currentDatabase } from '../../state/route.svelte';
  import { bytes, type Measure } from '../../ui/format';
  import Loaded from '../../ui/Loaded.svelte';
  import Panel from '../../ui/Panel.svelte';
  import Table from '../../ui/Table.svelte';
  import Warnings from '../../ui/Warnings.svelte';
  import { listBackups, type Location } from './location';
  import { losses } from './losses';
  import { extended, pointBefore, type Backup, type Loss } from './points';
  import Restore from './Restore.svelte';
  import Timeline from './Timeline.svelte';

  let { place, schedule }: { place: Location; schedule?: Entry } = $props();

  /** Object stores charge for each listing. */
  const listingInterval = (): number => (place.location.includes('://') ? 60_000 : POLL_MS);
  const lastBackup = $derived(schedule?.last_backup);
  const resource = new Resource(() => (void lastBackup, listBackups(place)), listingInterval);
  const usable = $derived(
    extended(resource.data?.backups ?? [], Number(schedule?.until)).filter(
      ({ database }) => !database || database === currentDatabase(),
    ),
  );
  const since = $derived(usable.at(0)?.time);
  let limit = $state(100);
  const lost = new Resource(async () => (since ? losses(since, limit) : []), POLL_MS);
  const isArchiving = $derived(!!schedule?.archived && !schedule.error);

  const clock = (time: Measure): string => utc(Number(time)).slice(0, 19);
</script>

{#snippet scope({ database }: Backup)}{database ? `database ${database}` : 'cluster'}{/snippet}
{#snippet fromBackup({ id, database }: Backup)}
  <button
    class="small"
    onclick={() => openForm(Restore, { place, point: { backup: id }, subject: database ? { database } : {} })}
  >
    Restore
  </button>
{/snippet}
{#snippet beforeLoss(loss: Loss)}
  {const point = $derived(pointBefore(loss, usable, isArchiving))}
  {#if point}<button
      class="small"
      onclick={() =>
        openForm(Restore, { place, point, subject: { schema: loss.schema, name: loss.name }, lostAt: loss.time })}
    >
      Restore
    </button>{/if}
{/snippet}

<Panel title="Timeline" about="What can be restored of this database, in UTC">
  {#snippet tools()}{#if resource.data}<span class="muted">
        Listed at {clock(resource.loadedAt).slice(11)}
      </span>{/if}<button class="quiet" onclick={() => resource.reload()}>Reload</button>{/snippet}
  <Loaded {resource} needs="a superuser">
    {#snippet children(listing)}
      <Warnings of={listing} />
      {#if usable.length}<Timeline
          backups={usable}
          losses={lost.data ?? []}
          onrestore={(point) => openForm(Restore, { place, point })}
        />
      {:else}<p class="empty">This location has no complete backup of this database yet.</p>{/if}
    {/snippet}
  </Loaded>
</Panel>
{#if resource.data?.backups.length}
  <Panel title="Dropped and truncated tables" about="Since the first backup">
    <Loaded resource={lost}>
      {#snippet children(rows)}
        <Table
          rows={rows.map((loss) => ({ ...loss, table: label(loss) }))}
          page={5}
          bind:limit
          empty="None is recorded. The timeline restores any table by its name."
          columns={[
            { label: 'Table', key: 'table', wide: true },
            { label: 'Command', key: 'command', mono: true },
            { label: 'Role', key: 'role' },
            { label: 'Time, UTC', key: 'time', format: clock },
            { label: 'Actions', cell: beforeLoss },
          ]}
        />
      {/snippet}
    </Loaded>
  </Panel>
  <Panel title="Backups">
    <Table
      rows={resource.data.backups.toReversed()}
      id="id"
      page={10}
      empty=""
      columns={[
        { label: 'Backup', key: 'id', mono: true },
        { label: 'Kind', key: 'kind' },
        { label: 'Of', key: 'database', cell: scope, wide: true },
        { label: 'Size', key: 'bytes', format: bytes },
        { label: 'Time, UTC', key: 'time', format: clock },
        { label: 'Actions', cell: fromBackup },
      ]}
    />
  </Panel>
{/if}
