<script lang="ts">
  import { entries, type Entry } from '../../api/catalog';
  import { openCurrent } from '../../state/conflict';
  import { POLL_MS, Resource } from '../../state/resource.svelte';
  import { integer, milliseconds } from '../../ui/format';
  import Loaded from '../../ui/Loaded.svelte';
  import Panel from '../../ui/Panel.svelte';
  import Table from '../../ui/Table.svelte';
  import PoolLimits from './PoolLimits.svelte';

  const LIMITS = `nullif(rolconnlimit, -1) AS connections,
    (SELECT split_part(setting, '=', 2) FROM unnest(rolconfig) setting WHERE setting LIKE 'max_active_transactions=%') AS transactions`;
  const resource = new Resource(
    () =>
      entries(`
        SELECT p.*, wait_time / nullif(waits, 0) AS mean_wait, rolsuper, ${LIMITS}
        FROM pg_stat_pools p JOIN pg_roles ON oid = usesysid ORDER BY usename`),
    POLL_MS,
  );
  const COUNTS = {
    sessions: 'Sessions',
    connections: 'Session limit',
    active: 'Active',
    idle_in_transaction: 'Idle in transaction',
    queued: 'Queued',
    transactions: 'Transaction limit',
    waits: 'Waits',
    timeouts: 'Timeouts',
  };

  function edit(listed: Entry): Promise<void> {
    const read = async (): Promise<Entry | undefined> =>
      (await entries(`SELECT rolname AS usename, ${LIMITS} FROM pg_roles WHERE rolname = $1`, [listed.usename]))[0];
    return openCurrent(`A limit of ${listed.usename}`, read, listed, PoolLimits, (entry) => ({ entry }));
  }
</script>

{#snippet actions(entry: Entry)}{#if entry.rolsuper === 'f'}<button class="small" onclick={() => edit(entry)}>
      Limits
    </button>{/if}{/snippet}

<Panel
  title="Pools"
  about="The sessions of each role on all nodes, and its waits for admission. Superusers have no limits."
>
  <Loaded {resource}>
    {#snippet children(rows)}
      <Table
        {rows}
        id="usesysid"
        empty="No role has logged in."
        columns={[
          { label: 'Role', key: 'usename', wide: true },
          ...Object.entries(COUNTS).map(([key, label]) => ({ label, key, format: integer })),
          { label: 'Mean wait', key: 'mean_wait', format: milliseconds },
          { label: 'Actions', cell: actions },
        ]}
      />
    {/snippet}
  </Loaded>
</Panel>
