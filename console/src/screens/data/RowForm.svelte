<!-- Shows a row with its whole values, and stages changes to it. Without a row, it stages a new one. -->
<script lang="ts">
  import { untrack } from 'svelte';
  import { label } from '../../api/catalog';
  import type { Value } from '../../api/session';
  import { isContainer } from '../../sql/json';
  import Dialog from '../../ui/Dialog.svelte';
  import JsonTree from '../../ui/JsonTree.svelte';
  import type { Changes } from './edits';
  import { applyEdit, normalized } from './lines';
  import type { Table } from './page';

  interface Props {
    table: Table;
    row?: Value[];
    staged?: Changes;
    /** The column to start in. */
    focus?: number;
    /** Absent if the row cannot be changed. */
    onstage?: (changes: Changes) => void;
    onclose: () => void;
  }
  let { table, row, staged, focus = 0, onstage, onclose }: Props = $props();

  const changes: Changes = $state(untrack(() => ({ ...staged })));

  function submit(event: SubmitEvent): void {
    event.preventDefault();
    onstage?.(Object.fromEntries(Object.entries(changes).filter(([at, value]) => value !== row?.[Number(at)])));
    onclose();
  }
</script>

<Dialog title="{row ? 'Row of' : 'New row in'} {label(table)}" {onclose}>
  <form class="stack" onsubmit={submit}>
    {#each table.columns as column, at (column.name)}
      {const value = $derived(at in changes ? changes[at] : row?.[at])}
      <div class="field">
        <div class="clip"><strong>{column.name}</strong><br /><span class="muted">{column.type}</span></div>
        <textarea
          class="mono"
          rows="1"
          aria-label={column.name}
          readonly={!onstage}
          value={normalized(value ?? '')}
          placeholder={value === null ? 'NULL' : value === undefined ? 'DEFAULT' : ''}
          oninput={(event) => (changes[at] = applyEdit(value ?? '', event.currentTarget.value))}
          {@attach (field) => void (at === focus && queueMicrotask(() => field.focus()))}></textarea>
        {#if onstage && column.not_null === 'f'}
          <label class="row muted">
            <input
              type="checkbox"
              aria-label="{column.name} is NULL"
              checked={value === null}
              onchange={() => (changes[at] = value === null ? '' : null)}
            />NULL
          </label>
        {/if}
        <!-- An edited text need not be valid JSON. -->
        {#if /^jsonb?$/.test(column.type) && value && value === row?.[at] && isContainer(value)}
          <div class="tree"><JsonTree json={value} /></div>
        {/if}
      </div>
    {/each}
    {#if onstage}<div class="row">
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
  textarea {
    max-height: 200px;
    field-sizing: content;
  }
</style>
