<!-- Saves the staged edits of a table. It lists those that conflict with the table as it is now, and the user settles each. -->
<script lang="ts">
  import { onDestroy, untrack } from 'svelte';
  import { Form } from '../../form';
  import type { Action } from '../../state/action.svelte';
  import { Conflict } from '../../state/conflict';
  import { Resource } from '../../state/resource.svelte';
  import { plural } from '../../ui/format';
  import { cascades } from './cascades';
  import { withDefinition, withRow } from './conflicts';
  import { hasKey, saveSteps, type Edit } from './edits';
  import { readCurrent } from './page';
  import { stagedEdits } from './staged';
  import { describe, readingSession, verifyDefinition, type Table } from './table';

  const { oid }: { oid: string } = $props();

  const edits = untrack(() => stagedEdits(oid));
  const session = readingSession();
  onDestroy(() => session.close());

  const resource = new Resource(async () => {
    const table = await describe(oid);
    const stored = [...edits.values()].filter(
      (edit) => edit.kind !== 'insert' && !withDefinition(table, { ...edit, changes: {} }),
    );
    return {
      table,
      rows: await readCurrent(
        session,
        table,
        stored.map(({ key }) => key),
      ),
    };
  });
  const table = $derived(resource.data?.table);
  const conflicts = $derived(
    [...edits].flatMap(([id, edit]) => {
      const conflict = table && (withDefinition(table, edit) ?? withRow(table, edit, resource.data?.rows.get(id)));
      return conflict ? { id, ...conflict } : [];
    }),
  );
  const staged = $derived([...edits.values()]);
  const deleted = $derived(staged.filter(({ kind }) => kind === 'delete'));

  function settle(id: string, edit?: Edit): void {
    if (edit) edits.set(id, edit);
    else edits.delete(id);
  }

  /** It keeps its arguments, because a reload or a further edit must not change an action that is running. */
  function saving(table: Table, saved: Edit[]): Pick<Action, 'verify' | 'onDone'> {
    return {
      async verify(): Promise<void> {
        const conflict = saved.map((edit) => withDefinition(table, edit)).find(Boolean);
        if (conflict) throw new Conflict(conflict.text);
        await verifyDefinition(table);
      },
      onDone: () => edits.forEach((edit, id) => saved.includes(edit) && edits.delete(id)),
    };
  }
</script>

<Form
  title="Save {plural(edits.size, 'change')}"
  statements={table ? saveSteps(table, staged) : []}
  resources={[resource]}
  placeholder={table ? 'Nothing is left to save.' : 'The edits are being compared with the table…'}
  isTransaction
  {...table && saving(table, staged)}
  consequences={table && deleted.length
    ? cascades(
        table,
        deleted.map(({ key }) => hasKey(table, key)),
      )
    : undefined}
  note="The statements run in one transaction. It fails if someone has changed an edited value or a row to delete."
>
  {#if conflicts.length}
    <section class="whole stack" aria-label="Conflicts">
      <div class="row wrap">
        <strong class="grow warning">{plural(conflicts.length, 'conflict')} with the changes of others</strong>
        {#if conflicts.length > 1}
          <button
            type="button"
            class="small"
            onclick={() => conflicts.forEach(({ id, yielded }) => settle(id, yielded))}
          >
            Keep theirs in all
          </button>
        {/if}
      </div>
      {#each conflicts as { id, text, yielded, insisted } (id)}
        <p class="row wrap">
          <span class="grow">{text}</span>
          <button type="button" class="small" onclick={() => settle(id, yielded)}>Keep theirs</button>
          {#if insisted}<button type="button" class="small" onclick={() => settle(id, insisted)}>Keep mine</button>{/if}
        </p>
      {/each}
    </section>
  {/if}
</Form>

<style>
  span {
    overflow-wrap: anywhere;
  }
</style>
