<script lang="ts">
  import CornerDownRight from '@lucide/svelte/icons/corner-down-right';
  import { numbers } from '../../api/catalog';
  import { withZone } from '../../sql/time';
  import { propose } from '../../state/action.svelte';
  import { POLL_MS, Resource } from '../../state/resource.svelte';
  import { param, setParams } from '../../state/route.svelte';
  import Badge from '../../ui/Badge.svelte';
  import { plural, seconds } from '../../ui/format';
  import Loaded from '../../ui/Loaded.svelte';
  import Panel from '../../ui/Panel.svelte';
  import Search, { matches } from '../../ui/Search.svelte';
  import Table, { type TableColumn } from '../../ui/Table.svelte';
  import Conflicts from './Conflicts.svelte';
  import { backends, blockingTree, locks, prepared, PREPARED, sampled, type Backend, type Lock } from './sessions';

  const LOCKS: Record<string, string> = { transactionid: 'a row', relation: 'a table', advisory: 'an advisory lock' };
  const moment = $derived(param('at'));
  const sessions = new Resource(
    () => (moment ? sampled(withZone(moment)) : backends()),
    () => (moment ? 0 : POLL_MS),
  );
  const gids = new Resource(async () => (moment ? [] : prepared()), POLL_MS);
  const held = new Resource(locks, POLL_MS);

  const columns: TableColumn<Backend>[] = [
    { label: 'State', key: 'state', cell: stateOf },
    { label: 'For', key: 'duration', format: seconds },
    { label: 'Transaction', key: 'transaction_age', format: seconds },
    { label: 'Latest statement', key: 'query', mono: true, wide: true },
    { label: 'Actions', cell: actions },
  ];

  function signal(verb: 'Cancel' | 'Terminate', { pid }: Backend): void {
    const note =
      verb === 'Cancel'
        ? 'The running statement fails. The session stays.'
        : 'The session ends, and its transaction is rolled back.';
    propose(`${verb} session ${pid}`, `SELECT pg_${verb.toLowerCase()}_backend(${pid})`, { note });
  }
</script>

{#snippet stateOf(row: Backend)}
  {#if numbers(row.blockers).length}<Badge tone="bad" text="waits for {LOCKS[row.wait_event ?? ''] ?? 'a lock'}" />
  {:else}<Badge
      tone={row.state === 'active' ? 'good' : row.state?.includes('transaction') ? 'warning' : 'muted'}
      text={row.state ?? 'hidden'}
    />{/if}
{/snippet}
{#snippet actions(row: Backend)}
  {#if !moment && !row.isAbsent}
    <button class="small" disabled={row.state?.startsWith('idle')} onclick={() => signal('Cancel', row)}>Cancel</button>
    <button class="small" onclick={() => signal('Terminate', row)}>Terminate</button>
  {/if}
{/snippet}
{#snippet branch(row: Backend & { depth: number })}
  <span class="row" style:padding-left="{Math.max(row.depth - 1, 0) * 20}px">
    {#if row.depth}<CornerDownRight size={14} color="var(--muted)" />{row.pid}{:else}<strong>
        {row.pid === PREPARED ? 'none' : row.pid}
      </strong>{/if}
  </span>
{/snippet}
{#snippet granted(row: Lock)}<Badge
    tone={row.granted === 't' ? 'muted' : 'bad'}
    text={row.granted === 't' ? 'held' : 'waiting'}
  />{/snippet}

<div class="page">
  <div class="row wrap">
    <h2>{moment ? 'Sessions at an earlier time' : 'Sessions now'}</h2>
    <span class="muted grow">{moment ? 'From a sample, which lacks idle sessions.' : ''}</span>
    <input
      class="mono"
      size="30"
      aria-label="As of, UTC"
      placeholder="As of 2026-01-31 03:00:00 UTC"
      value={moment}
      onchange={(event) => setParams({ at: event.currentTarget.value })}
    />
    <button disabled={!moment} onclick={() => setParams({ at: undefined })}>Now</button>
  </div>
  <Loaded resource={sessions}>
    {#snippet children(all)}
      <Panel title="Blocking tree" about="Each blocker, with the sessions that wait for it">
        <Table
          rows={blockingTree(all, gids.data ?? [])}
          id="pid"
          empty="No session waits for a lock."
          columns={[{ label: 'Session', cell: branch }, { label: 'Role', key: 'role' }, ...columns] as TableColumn<
            Backend & { depth: number }
          >[]}
        />
      </Panel>
      <Panel title="Sessions" about={plural(all.length, 'session')}>
        {#snippet tools()}<Search label="Find sessions" />{/snippet}
        <Table
          rows={all.filter((it) => matches(it.pid, it.role, it.database, it.application, it.state, it.query))}
          id="pid"
          empty="No other session was found."
          columns={[
            { label: 'Session', key: 'pid', format: String },
            { label: 'Role', key: 'role' },
            { label: 'Database', key: 'database' },
            { label: 'Application', key: 'application' },
            ...columns,
          ]}
        />
      </Panel>
    {/snippet}
  </Loaded>
  <Conflicts />
  <Panel title="Locks" about={moment ? 'Now' : ''}>
    <Loaded resource={held}>
      {#snippet children(rows)}
        <Table
          {rows}
          empty="No other session holds a lock."
          columns={[
            { label: 'Session', key: 'pid', format: (pid) => String(pid ?? 'prepared') },
            { label: 'State', key: 'granted', cell: granted },
            { label: 'Type', key: 'locktype' },
            { label: 'Mode', key: 'mode' },
            { label: 'Relation', key: 'relation', wide: true },
          ]}
        />
      {/snippet}
    </Loaded>
  </Panel>
</div>
