<script lang="ts">
  import X from '@lucide/svelte/icons/x';
  import { param, setParams } from '../../state/route.svelte';
  import { OPERATORS, parseFilters, type Filter } from './page';
  import type { Table } from './table';

  let { table }: { table: Table } = $props();

  let column = $state<string>();
  let operator = $state('=');
  let value = $state('');

  const filters = $derived.by(() => {
    try {
      return parseFilters(param('filter'));
    } catch {
      // The page reports the error.
      return [];
    }
  });

  function set(next: Filter[]): void {
    setParams({ filter: next.length ? JSON.stringify(next) : undefined });
  }

  function add(event: SubmitEvent): void {
    event.preventDefault();
    if (column) set([...filters, [column, operator, operator.startsWith('is') ? '' : value]]);
    value = '';
  }
</script>

<form class="row wrap" onsubmit={add}>
  <select aria-label="Filter column" bind:value={column}>
    {#each table.columns.filter(({ canSelect }) => canSelect) as { name } (name)}<option value={name}>
        {name}
      </option>{/each}
  </select>
  <select aria-label="Filter operator" bind:value={operator}>
    {#each OPERATORS as it (it)}<option>{it}</option>{/each}
  </select>
  <input aria-label="Filter value" placeholder="Value" size="12" disabled={operator.startsWith('is')} bind:value />
  <button>Filter</button>
</form>
{#each filters as filter, at (at)}
  <button class="mono" title="Remove this filter" onclick={() => set(filters.toSpliced(at, 1))}>
    <span class="clip">{filter.join(' ')}</span><X size={12} />
  </button>
{/each}

<style>
  select {
    max-width: 140px;
  }
  .mono {
    max-width: 240px;
    border-color: transparent;
    background: var(--selected);
  }
</style>
