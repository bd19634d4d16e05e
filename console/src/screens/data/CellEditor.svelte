<!-- Edits a value over its cell. Enter, Tab and a click elsewhere stage it, and Escape leaves it as it was. -->
<script lang="ts">
  import { untrack } from 'svelte';
  import type { Value } from '../../api/session';
  import type { Changes } from './edits';
  import type { Table } from './table';
  import ValueInput from './ValueInput.svelte';

  interface Props {
    table: Table;
    at: number;
    value?: Value;
    /** This character has opened the editor, and replaces the value. */
    typed?: string;
    cell: DOMRect;
    /** The cursor then moves by so many rows and columns. */
    onclose: (changes: Changes, rows?: number, columns?: number) => void;
  }
  let { table, at, value, typed, cell, onclose }: Props = $props();

  const column = $derived(table.columns[at]);
  let changes = $state.raw(untrack(firstChanges));
  let form: HTMLFormElement;
  let [width, height] = $state([0, 0]);

  function firstChanges(): Changes {
    const choices = column.base === 'bool' ? ['t', 'f'] : column.labels;
    const text = choices && typed ? choices.find((it) => it.toLowerCase().startsWith(typed.toLowerCase())) : typed;
    return text ? { [at]: text } : {};
  }

  function stage(rows = 0, columns = 0): void {
    if (form.reportValidity()) onclose(changes, rows, columns);
  }

  function onkeydown(event: KeyboardEvent): void {
    if (event.isComposing || !(event.target as Element).matches('textarea, select')) return;
    if (event.key === 'Enter' && !event.shiftKey) stage(1, 0);
    else if (event.key === 'Tab') stage(0, event.shiftKey ? -1 : 1);
    else return;
    event.preventDefault();
  }

  function show(dialog: HTMLDialogElement): void {
    dialog.showModal();
    const text = dialog.querySelector('textarea');
    text?.setSelectionRange(text.value.length, text.value.length);
  }
</script>

<dialog
  aria-label="Edit {column.name}"
  {@attach show}
  {onkeydown}
  onclose={() => onclose({})}
  onmousedown={(event) => event.target === event.currentTarget && stage()}
  bind:offsetWidth={width}
  bind:offsetHeight={height}
  style:left="min({cell.left - 4}px, 100vw - {width + 8}px)"
  style:top="min({cell.top - 5}px, 100vh - {height + 8}px)"
  style:width="{Math.max(cell.width + 8, column.base.startsWith('json') ? 440 : 280)}px"
>
  <form bind:this={form} onsubmit={(event) => (event.preventDefault(), stage())}>
    <ValueInput
      {table}
      {at}
      value={at in changes ? changes[at] : value}
      onchange={(more) => (changes = { ...changes, ...more })}
    />
    <div class="row">
      <span class="grow clip muted">{column.type}</span>
      {#if column.isNullable}<button type="button" class="small" onclick={() => onclose({ [at]: null })}>
          Set NULL
        </button>{/if}
      <button class="small primary" title="Enter; Shift-Enter begins a new line">Stage</button>
    </div>
  </form>
</dialog>

<style>
  dialog {
    margin: 0;
    padding: 0;
    border: 1px solid var(--border);
    border-radius: var(--radius);
    background: var(--ground);
    color: var(--text);
    box-shadow: 0 8px 24px #0003;
  }
  dialog::backdrop {
    background: none;
  }
  form {
    padding: 4px;
  }
  .row {
    padding: 6px 0 0 10px;
  }
</style>
