<!-- Shows a row with its whole values, and stages changes to it. Without a row, it stages a new one. -->
<script lang="ts">
  import { untrack } from 'svelte';
  import { label } from '../../api/catalog';
  import type { Value } from '../../api/session';
  import { isContainer } from '../../sql/json';
  import Dialog from '../../ui/Dialog.svelte';
  import JsonTree from '../../ui/JsonTree.svelte';
  import type { Changes } from './edits';
  import type { Table } from './table';
  import ValueInput from './ValueInput.svelte';

  interface Props {
    table: Table;
    row?: Value[];
    staged?: Changes;
    /** The column to start in. */
    focus?: number;
    canChange: (column: number) => boolean;
    onstage: (changes: Changes) => void;
    onclose: () => void;
  }
  let { table, row, staged, focus = 0, canChange, onstage, onclose }: Props = $props();

  const changes: Changes = $state(untrack(() => ({ ...staged })));

  function submit(event: SubmitEvent): void {
    event.preventDefault();
    onstage({ ...changes });
    onclose();
  }
</script>

<Dialog title="{row ? 'Row of' : 'New row in'} {label(table)}" {onclose}>
  <form class="stack" onsubmit={submit}>
    {#each table.columns.slice(0, row?.length) as column, at (column.name)}
      {const value = $derived(at in changes ? changes[at] : row?.[at])}
      <div class="field">
        <div class="clip"><strong>{column.name}</strong><br /><span class="muted">{column.type}</span></div>
        <ValueInput
          {table}
          {at}
          {value}
          readonly={!canChange(at)}
          isFocused={at === focus}
          onchange={(more) => Object.assign(changes, more)}
        />
        {#if canChange(at) && column.isNullable}
          <label class="row muted">
            <input
              type="checkbox"
              aria-label="{column.name} is NULL"
              checked={value === null}
              onchange={() => (changes[at] = value === null ? (row?.[at] ?? '') : null)}
            />NULL
          </label>
        {/if}
        <!-- An edited text need not be valid JSON. -->
        {#if /^jsonb?$/.test(column.type) && value && value === row?.[at] && isContainer(value)}
          <div class="tree"><JsonTree json={value} /></div>
        {/if}
      </div>
    {/each}
    {#if table.columns.some((_, at) => canChange(at))}<div class="row pinned">
        <span class="grow muted">Nothing is saved until you review the SQL.</span><button class="primary">Stage</button>
      </div>{/if}
  </form>
</Dialog>

<style>
  .field {
    display: grid;
    grid-template-columns: 150px minmax(0, 1fr) 56px;
    align-items: center;
    gap: 12px;
    line-height: 16px;
  }
  .tree {
    grid-column: 2;
  }
  @media (width < 640px) {
    .field {
      grid-template-columns: minmax(0, 1fr) 56px;
      gap: 4px 8px;
    }
    .clip,
    .tree {
      grid-column: 1 / -1;
    }
  }
</style>
