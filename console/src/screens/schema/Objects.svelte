<!-- The objects of one kind, in the database or in one table. -->
<script lang="ts">
  import type { Component } from 'svelte';
  import { label, type Entry, type Relation } from '../../api/catalog';
  import { openForm, propose } from '../../state/action.svelte';
  import { Resource } from '../../state/resource.svelte';
  import { href } from '../../state/route.svelte';
  import Loaded from '../../ui/Loaded.svelte';
  import Panel from '../../ui/Panel.svelte';
  import Search, { matches } from '../../ui/Search.svelte';
  import Table from '../../ui/Table.svelte';
  import Drop from './forms/Drop.svelte';
  import { list, openOn, type FormProps, type Kind } from './kind';

  let { kind, table }: { kind: Kind; table?: Relation } = $props();

  const { title, noun, create, edit } = $derived(kind);
  const oid = $derived(table?.oid);
  const resource = new Resource(() => list(kind, oid));
  const columns = $derived(kind.columns.filter(({ key }) => !table || key !== 'relation'));
  const nameOf = ({ schema = 'public', name }: Entry): string => label({ schema, name });
</script>

{#snippet name(entry: Entry)}
  {#if entry.table && !table}<a href={href('schema', { view: 'tables', table: entry.table })}>
      {nameOf(entry)}
    </a>{:else}{nameOf(entry)}{/if}
{/snippet}
{#snippet actions(entry: Entry)}
  <span class="row">
    {#if entry.verb}<button
        class="small"
        onclick={() => propose(`${entry.verb} the ${noun} ${entry.name}`, entry.command)}
      >
        {entry.verb}
      </button>{/if}
    {#if edit}<button class="small" onclick={() => openOn(kind, entry, oid, edit, (entry) => ({ entry, table }))}>
        Edit
      </button>{/if}
    {#if entry.drop}<button class="small" onclick={() => openOn(kind, entry, oid, Drop, (entry) => ({ noun, entry }))}>
        Drop
      </button>{/if}
  </span>
{/snippet}

<Panel {title}>
  {#snippet tools()}
    {#if !table}<Search label="Find {title.toLowerCase()}" />{/if}
    {#if create}<button class={{ primary: !table }} onclick={() => openForm(create as Component<FormProps>, { table })}>
        New {noun}
      </button>{/if}
  {/snippet}
  <Loaded {resource}>
    {#snippet children(rows)}
      <Table
        rows={rows.filter((it) => matches(nameOf(it), it.relation))}
        empty={rows.length
          ? `No ${noun} was found.`
          : `This ${table ? 'table' : 'database'} has no ${title.toLowerCase()}.`}
        columns={[{ label: 'Name', key: 'name', cell: name }, ...columns, { label: 'Actions', cell: actions }]}
      />
    {/snippet}
  </Loaded>
</Panel>

<style>
  span {
    justify-content: end;
  }
</style>
