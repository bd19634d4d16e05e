<!-- The rows that a foreign key can refer to, found by their key or their first texts. -->
<script lang="ts">
  import { onDestroy } from 'svelte';
  import { label, relations } from '../../api/catalog';
  import type { Value } from '../../api/session';
  import { clauses, identifiers, qualified } from '../../sql/quote';
  import { Resource } from '../../state/resource.svelte';
  import Loaded from '../../ui/Loaded.svelte';
  import type { Changes } from './edits';
  import { fields, readingSession, type Reference } from './table';

  interface Props {
    reference: Reference;
    search: string;
    /** The column that is being edited, and its value. */
    at: number;
    value?: Value;
    onpick: (changes: Changes) => void;
  }
  let { reference, search, at, value, onpick }: Props = $props();

  const MAX_ROWS = 8;
  const MAX_TEXTS = 2;
  const session = readingSession();
  onDestroy(() => session.close());

  const target = $derived(Promise.all([relations(reference.target), fields(reference.target)]));
  let running: Promise<unknown> = Promise.resolve();

  async function find(text: string): Promise<Value[][]> {
    const [[relation], columns] = await target;
    if (relation.is_trusted === 'f' && relation.runs_code === 't')
      throw new Error(
        `The rows of ${label(relation)} are not offered, because reading them runs the policies of ${relation.owner}.`,
      );
    // A search can scan the table, so those that further typing has outdated do not run.
    await running;
    if (text !== search) return [];
    const texts = columns.filter(
      (it) => it.canSelect && /^(text|varchar)$/.test(it.base) && !reference.to.includes(it.name),
    );
    const [key, about] = [
      identifiers(reference.to),
      identifiers(texts.slice(0, MAX_TEXTS).map(({ name }) => name)) || `''`,
    ];
    const sql = clauses(
      `SELECT ${key}, left(concat_ws(' · ', ${about}), 100) FROM ${qualified(relation)}`,
      text && `WHERE strpos(lower(concat_ws(' ', ${key}, ${about})), lower($1)) > 0`,
      `ORDER BY ${reference.to.map((_, at) => at + 1).join(', ')} LIMIT ${MAX_ROWS}`,
    );
    const result = session.read(sql, text ? [text] : []);
    running = Promise.allSettled([result]);
    return (await result).rows;
  }

  const resource = new Resource(() => find(search));
  let picked = $state.raw<Value[]>();
  const chosen = $derived(
    [picked, ...(resource.data ?? [])].find((row) => row && row[reference.from.indexOf(at)] === value),
  );

  function pick(row: Value[]): void {
    picked = row;
    onpick(Object.fromEntries(reference.from.map((column, index) => [column, row[index]])));
  }

  /** The arrow keys of the text field move through the list. */
  export function step(event: KeyboardEvent): void {
    const [rows, move] = [resource.data ?? [], { ArrowDown: 1, ArrowUp: -1 }[event.key]];
    if (!move) return;
    event.preventDefault();
    const row = rows[rows.findIndex((it) => it === chosen) + move];
    if (row) pick(row);
  }
</script>

<div role="group" aria-label="Referenced rows">
  <Loaded {resource} needs="SELECT on the referenced table">
    {#snippet children(rows)}
      {#each rows as row (row)}
        <button
          type="button"
          tabindex="-1"
          aria-pressed={row === chosen}
          onmousedown={(event) => event.preventDefault()}
          onclick={() => pick(row)}
        >
          <code class="clip">{row.slice(0, -1).join(', ')}</code> <span class="grow clip muted">{row.at(-1)}</span>
        </button>
      {:else}<p class="muted">No referenced row has this text.</p>{/each}
      {#if rows.length === MAX_ROWS}<p class="muted">Type to find others.</p>{/if}
    {/snippet}
  </Loaded>
</div>

<style>
  button {
    display: flex;
    width: 100%;
    border: 0;
    text-align: left;
  }
  button[aria-pressed='true'] {
    background: var(--selected);
  }
  p {
    padding: 4px 10px;
  }
</style>
