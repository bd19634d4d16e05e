<!-- One table with all its parts. -->
<script lang="ts">
  import { label, relations } from '../../api/catalog';
  import { Resource } from '../../state/resource.svelte';
  import { go, href } from '../../state/route.svelte';
  import Badge from '../../ui/Badge.svelte';
  import Loaded from '../../ui/Loaded.svelte';
  import Drop from './forms/Drop.svelte';
  import TableForm from './forms/Table.svelte';
  import { list, openOn } from './kind';
  import { TABLES } from './kinds';
  import Objects from './Objects.svelte';
  import { OF_TABLE } from './parts';

  let { oid }: { oid: string } = $props();

  const resource = new Resource(() => Promise.all([relations(oid), list(TABLES, oid)]));
  const onDone = (): void => go('schema', { view: 'tables' });
</script>

<Loaded {resource}>
  {#snippet children([[table], [entry]])}
    {#if table && entry}
      <div class="page">
        <div class="row wrap">
          <h2 class="clip">{label(table)}</h2>
          {#if table.row_security === 't'}<Badge tone="accent" text="row security" />{/if}
          <span class="grow muted clip">{entry.comment}</span>
          <a class="button" href={href('data', { table: oid })}>Rows</a>
          <button onclick={() => openOn(TABLES, entry, oid, TableForm, (entry) => ({ entry }))}>Edit table</button>
          <button
            class="bad"
            onclick={() => openOn(TABLES, entry, oid, Drop, (entry) => ({ noun: 'table', entry, onDone }))}
          >
            Drop table
          </button>
        </div>
        {#each OF_TABLE as kind (kind)}<Objects {kind} {table} />{/each}
      </div>
    {:else}<p class="empty">This table does not exist.</p>{/if}
  {/snippet}
</Loaded>

<style>
  h2 {
    font-size: 16px;
  }
</style>
