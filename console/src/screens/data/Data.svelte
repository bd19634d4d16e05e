<script lang="ts">
  import Eye from '@lucide/svelte/icons/eye';
  import TableIcon from '@lucide/svelte/icons/table-2';
  import { label, relations } from '../../api/catalog';
  import { openForm } from '../../state/action.svelte';
  import { Resource } from '../../state/resource.svelte';
  import { href, param } from '../../state/route.svelte';
  import Loaded from '../../ui/Loaded.svelte';
  import Import from '../import/Import.svelte';
  import NewTable from '../schema/forms/NewTable.svelte';
  import Rows from './Rows.svelte';

  const MAX_LISTED = 100;
  const resource = new Resource(relations);
  let search = $state('');
  let confirmedOid = $state<string>();

  const found = $derived(resource.data?.filter((it) => label(it).toLowerCase().includes(search.toLowerCase())) ?? []);
  // Even a trusted view may read another role's, so no view opens by itself.
  const chosen = $derived(
    resource.data?.find((it) =>
      param('table') ? it.oid === param('table') : it.is_trusted === 't' && it.kind !== 'v',
    ),
  );
  // Under another role, policies that this one bypasses apply, and their functions could switch back to this one.
  const runsCode = $derived(chosen?.runs_code === 't' || (!!param('role') && chosen?.row_security === 't'));
</script>

{#snippet create()}
  <button class="grow" onclick={() => openForm(NewTable, {})}>New table</button>
  <button class="grow" onclick={() => openForm(Import, {})}>Import</button>
{/snippet}

<div class="workspace">
  <nav aria-label="Tables">
    <div class="toolbar">
      <input class="grow" type="search" aria-label="Find a table" placeholder="Find a table" bind:value={search} />
    </div>
    <div class="toolbar">{@render create()}</div>
    <div class="list">
      {#each found.slice(0, MAX_LISTED) as it (it.oid)}
        {const Icon = $derived(it.kind === 'v' || it.kind === 'm' ? Eye : TableIcon)}
        <a class="row" href={href('data', { table: it.oid, role: param('role') })} aria-current={it === chosen}>
          <Icon size={14} color="var(--muted)" /><span class="clip">{label(it)}</span>
        </a>
      {/each}
      {#if found.length > MAX_LISTED}<p class="empty">Search to find {found.length - MAX_LISTED} more.</p>{/if}
    </div>
  </nav>
  <div class="pane">
    <Loaded {resource}>
      {#if chosen?.is_trusted === 'f' && runsCode && chosen.oid !== confirmedOid}
        <div class="padded stack">
          <p>
            {label(chosen)} belongs to {chosen.owner}. Reading it can run that role's functions with your privileges.
          </p>
          <p><button onclick={() => (confirmedOid = chosen.oid)}>Read rows</button></p>
        </div>
      {:else if chosen}
        {#key `${chosen.oid} ${param('role')}`}<Rows relation={chosen} role={param('role')} />{/key}
      {:else if param('table')}
        <p class="empty">This table does not exist.</p>
      {:else if resource.data?.length}
        <p class="empty">Choose a table.</p>
      {:else}
        <div class="empty stack">
          <p>This database has no tables. Drop a spreadsheet or a CSV file here.</p>
          <div class="row">{@render create()}</div>
        </div>
      {/if}
    </Loaded>
  </div>
</div>

<style>
  nav {
    display: flex;
    flex: none;
    flex-direction: column;
    width: 208px;
    border-right: 1px solid var(--border);
  }
  .list {
    padding: 8px;
    overflow-y: auto;
  }
  nav a {
    padding: 4px 8px;
    border-radius: var(--radius);
    color: inherit;
    text-decoration: none;
  }
  nav a:hover,
  nav a[aria-current='true'] {
    background: var(--selected);
  }
  @media (width < 640px) {
    nav {
      flex-flow: row wrap;
      width: auto;
      border-right: 0;
      border-bottom: 1px solid var(--border);
    }
    nav .toolbar:first-child {
      flex: 1;
      min-width: 0;
      padding-right: 0;
    }
    .list {
      display: flex;
      width: 100%;
      padding: 4px 8px;
      overflow-x: auto;
    }
    nav a {
      flex: none;
    }
  }
</style>
