<!-- The control for one value. Pickers only write text into it, so no digit, fraction of a second or time zone is lost. -->
<script lang="ts">
  import type { Value } from '../../api/session';
  import { indented, syntaxError } from '../../sql/json';
  import type { Changes } from './edits';
  import { applyEdit, normalized } from './lines';
  import { readNumber } from './numbers';
  import Referenced from './Referenced.svelte';
  import type { Table } from './table';

  interface Props {
    table: Table;
    at: number;
    /** Absent for the default of a new row. */
    value?: Value;
    readonly?: boolean;
    isFocused?: boolean;
    /** The choice of a referenced row changes all columns of the foreign key. */
    onchange: (changes: Changes) => void;
  }
  let { table, at, value, readonly, isFocused, onchange }: Props = $props();

  /** For each type: the native control, and the part of the text that it stands for. */
  const PICKERS: Record<string, [string, RegExp] | undefined> = {
    date: ['date', /^\d{4}-\d\d-\d\d/],
    time: ['time', /^\d\d:\d\d(:\d\d)?/],
    timestamp: ['datetime-local', /^\d{4}-\d\d-\d\d \d\d:\d\d(:\d\d)?/],
  };

  const { name, base, labels } = $derived(table.columns[at]);
  const choices = $derived(
    base === 'bool'
      ? [
          ['t', 'true'],
          ['f', 'false'],
        ]
      : labels?.map((it) => [it, it]),
  );
  const picker = $derived(PICKERS[base.replace(/tz$/, '')]);
  const reference = $derived(table.references.find(({ from }) => from.includes(at)));
  const isJson = $derived(/^jsonb?$/.test(base) && typeof value === 'string');
  // The server ignores commas in money, wherever they are.
  const isMisread = $derived(base === 'money' && !!value?.includes(',') && !readNumber(value, '.'));
  const problem = $derived(isJson ? syntaxError(value ?? '') : isMisread ? 'Write it with a decimal point.' : '');
  const placeholder = $derived(value === null ? 'NULL' : value === undefined ? 'DEFAULT' : '');

  let wasFocused = $state(false);
  let search = $state('');
  let list = $state<Referenced>();

  const set = (text: Value): void => onchange({ [at]: text });

  function pick(picked: string, part: RegExp): void {
    const text = picked.replace('T', ' ').replace(/(^| )\d\d:\d\d$/, '$&:00');
    if (text) set(value && part.test(value) ? value.replace(part, text) : text);
  }

  function focus(control: HTMLElement): void {
    if (isFocused) queueMicrotask(() => control.focus());
  }
</script>

<div>
  {#if choices && !readonly}
    <select aria-label={name} bind:value={() => value ?? null, set} {@attach focus}>
      {#if !choices.some(([it]) => it === value)}<option value={value ?? null} disabled>
          {value ?? placeholder}
        </option>{/if}
      {#each choices as [choice, text] (choice)}<option value={choice}>{text}</option>{/each}
    </select>
  {:else}
    <textarea
      class="mono"
      rows="1"
      spellcheck="false"
      aria-label={name}
      aria-invalid={!!problem}
      {readonly}
      {placeholder}
      value={normalized(value ?? '')}
      oninput={(event) => set(applyEdit(value ?? '', (search = event.currentTarget.value)))}
      onfocus={() => (wasFocused = true)}
      onkeydown={(event) => list?.step(event)}
      {@attach focus}
      {@attach (field) => field.setCustomValidity(problem)}></textarea>
  {/if}
  {#if !readonly}
    {#if reference && wasFocused}
      <Referenced bind:this={list} {reference} {search} {at} {value} onpick={onchange} />
    {:else if picker}
      <input
        type={picker[0]}
        step="1"
        aria-label="Pick {name}"
        value={picker[1].exec(value ?? '')?.[0].replace(' ', 'T') ?? ''}
        onchange={(event) => pick(event.currentTarget.value, picker[1])}
      />
    {:else if problem}<span class="bad">{problem}</span>
    {:else if isJson}<p>
        <button type="button" class="small" onclick={() => set(indented(value ?? ''))}>Indent</button>
      </p>{/if}
  {/if}
</div>

<style>
  div {
    display: flex;
    flex-direction: column;
    gap: 4px;
  }
  select {
    max-width: none;
  }
  textarea {
    max-height: 200px;
    padding: 4px 10px;
    line-height: 18px;
    field-sizing: content;
  }
  textarea[readonly] {
    background: var(--panel);
  }
</style>
