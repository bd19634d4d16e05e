<script lang="ts">
  import { query } from '../../api/catalog';
  import type { Value } from '../../api/session';
  import { literal } from '../../sql/quote';
  import { propose } from '../../state/action.svelte';
  import { POLL_MS, Resource } from '../../state/resource.svelte';
  import { bytes } from '../../ui/format';
  import Loaded from '../../ui/Loaded.svelte';
  import Panel from '../../ui/Panel.svelte';
  import Table from '../../ui/Table.svelte';
  import State from './State.svelte';

  type Slot = Record<'name' | 'state', string> & Record<'database' | 'plugin' | 'reader' | 'confirmed' | 'room', Value>;

  const resource = new Resource(
    () =>
      query<Slot>(`
      SELECT slot_name AS name, database, plugin, active_pid AS reader, confirmed_flush_lsn AS confirmed, safe_wal_size AS room,
             CASE WHEN wal_status = 'lost' THEN 'lost' WHEN active THEN 'active' ELSE 'idle' END AS state
      FROM pg_replication_slots ORDER BY slot_name`),
    POLL_MS,
  );

  function drop(name: string): void {
    propose(`Drop the slot ${name}`, `SELECT pg_drop_replication_slot(${literal(name)})`, {
      note: 'Its consumer loses the changes that it has not read.',
      typedName: name,
    });
  }
</script>

{#snippet stateOf(slot: Slot)}<State state={slot.state} />{/snippet}
{#snippet actions({ name, state }: Slot)}
  <button class="small" disabled={state === 'active'} onclick={() => drop(name)}>Drop</button>
{/snippet}

<Panel title="Replication slots" about="Each keeps the changes that its consumer has not confirmed">
  <Loaded {resource}>
    {#snippet children(rows)}
      <Table
        {rows}
        id="name"
        empty="There is no slot."
        columns={[
          { label: 'Slot', key: 'name', wide: true },
          { label: 'Database', key: 'database' },
          { label: 'Plugin', key: 'plugin' },
          { label: 'State', key: 'state', cell: stateOf },
          { label: 'Session', key: 'reader' },
          { label: 'Confirmed LSN', key: 'confirmed' },
          { label: 'Room until lost', key: 'room', format: bytes },
          { label: 'Actions', cell: actions },
        ]}
      />
    {/snippet}
  </Loaded>
</Panel>
