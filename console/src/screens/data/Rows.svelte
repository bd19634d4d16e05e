<!-- The rows of one table, and the changes staged for it. -->
<script lang="ts">
  import ChevronLeft from '@lucide/svelte/icons/chevron-left';
  import ChevronRight from '@lucide/svelte/icons/chevron-right';
  import Download from '@lucide/svelte/icons/download';
  import History from '@lucide/svelte/icons/history';
  import { onDestroy } from 'svelte';
  import { MARK, type Relation } from '../../api/catalog';
  import { Session, type Value } from '../../api/session';
  import { pending } from '../../state/action.svelte';
  import { Resource } from '../../state/resource.svelte';
  import { currentDatabase, href, param, setParams } from '../../state/route.svelte';
  import Badge from '../../ui/Badge.svelte';
  import ErrorBox from '../../ui/ErrorBox.svelte';
  import Export from '../../ui/Export.svelte';
  import { integer, plural } from '../../ui/format';
  import Grid from '../../ui/Grid.svelte';
  import Loaded from '../../ui/Loaded.svelte';
  import { rowId, toStep, type Changes, type Edit } from './edits';
  import ExportAll from './ExportAll.svelte';
  import Filters from './Filters.svelte';
  import { describe, PAGE_ROWS, parseFilters, readPage, type Table, type View } from './page';
  import RowForm from './RowForm.svelte';
  import { stagedEdits } from './staged';
  import Timeline from './Timeline.svelte';

  let { relation }: { relation: Relation } = $props();

  const SETUP = `SELECT ${MARK} pg_catalog.set_config('default_transaction_read_only', 'on', false), pg_catalog.set_config('statement_timeout', '1min', false)`;
  const session = new Session(currentDatabase(), SETUP);
  onDestroy(() => session.close());

  /** The last row of each earlier page. A new filter or order returns to the first page. */
  let earlier: Value[][] = $derived.by(() => (void [param('filter'), param('sort'), param('desc')], []));
  let cursor = $state(0);
  let exported = $state.raw<View>();
  let form = $state.raw<{ row?: Value[]; column?: number }>();

  const described = new Resource(() => describe(relation));
  const table = $derived(described.data);
  const edits = $derived(stagedEdits(table));
  const currentView = (): View => ({
    filters: parseFilters(param('filter')),
    sort: param('sort'),
    descending: !!param('desc'),
    asOf: param('at'),
    after: earlier.at(-1),
    offset: earlier.length * PAGE_ROWS,
  });
  const page = new Resource(async () => table && readPage(session, table, currentView()));
  const rows = $derived(page.data?.rows ?? []);
  const isEditable = $derived(!!table?.key.length && !param('at'));

  const editOf = (row?: Value[]): Edit | undefined => table && row && edits.get(rowId(table, row));
  const changesOf = (row?: Value[]): Changes => {
    const edit = editOf(row);
    return edit?.kind === 'update' ? edit.changes : {};
  };

  function mark(row: number, column: number): 'changed' | 'deleted' | undefined {
    const undo = table && page.data?.undo.get(rowId(table, rows[row]));
    if (undo) return undo.kind !== 'update' ? 'deleted' : column in undo.changes ? 'changed' : undefined;
    if (editOf(rows[row])?.kind === 'delete') return 'deleted';
    return column in changesOf(rows[row]) ? 'changed' : undefined;
  }

  function link(row: number, column: number): string | undefined {
    const key = table?.references.find(
      ({ from }) => from.includes(column) && from.every((at) => rows[row][at] !== null),
    );
    if (!key || edits.size) return undefined;
    const filter = JSON.stringify(key.from.map((at, index) => [key.to[index], '=', rows[row][at]]));
    return href('data', { table: key.target, filter, at: param('at') });
  }

  function stage(table: Table, row: Value[] | undefined, changes: Changes): void {
    if (!row) edits.set(`new ${performance.now()}`, { kind: 'insert', changes });
    else if (Object.keys(changes).length) edits.set(rowId(table, row), { kind: 'update', row, changes });
    else edits.delete(rowId(table, row));
  }

  function review(table: Table): void {
    const steps = [...edits.values()].map((edit) => toStep(table, edit));
    const note =
      'The statements run in one transaction. It fails if someone has changed an edited value or removed its row.';
    pending.action = {
      title: `Save ${plural(steps.length, 'change')}`,
      steps,
      isTransaction: true,
      note,
      onDone: () => edits.clear(),
    };
  }

  function restore(table: Table, chosen: Edit[]): void {
    const note =
      'Deleted rows are inserted, and changed ones get their earlier values, in one transaction. Newer rows stay.';
    pending.action = {
      title: `Restore ${plural(chosen.length, 'row')}`,
      steps: chosen.map((edit) => toStep(table, edit)),
      isTransaction: true,
      note,
    };
  }

  function sortBy(name: string): void {
    if (param('sort') !== name) setParams({ sort: name, desc: undefined });
    else setParams(param('desc') ? { sort: undefined, desc: undefined } : { desc: '1' });
  }
</script>

<Loaded resource={described}>
  {#snippet children(table)}
    <div class="toolbar">
      <Filters {table} />
      <span class="grow"></span>
      <button
        aria-pressed={!!param('at')}
        disabled={edits.size > 0}
        onclick={() => setParams({ at: param('at') ? undefined : '-10s' })}
      >
        <History size={14} />History
      </button>
      <button disabled={!isEditable} onclick={() => (form = {})}>Add row</button>
      <button
        disabled={!isEditable || !rows[cursor]}
        onclick={() => edits.set(rowId(table, rows[cursor]), { kind: 'delete', row: rows[cursor] })}
      >
        Delete row
      </button>
    </div>
    {#if param('at')}<Timeline />{/if}
    {#if page.error}
      <div class="padded"><ErrorBox error={page.error} retry={() => page.reload()} /></div>
    {:else if page.data}
      {const { columns, offset, hasMore, undo } = $derived(page.data)}
      {#key offset}
        <Grid
          {columns}
          {offset}
          {mark}
          {link}
          rows={rows.map((row) => Object.assign([...row], changesOf(row)))}
          bind:row={cursor}
          sort={{ name: param('sort'), descending: !!param('desc') }}
          onsort={sortBy}
          onopen={(row, column) => (form = { row: rows[row], column })}
        />
      {/key}
      <div class="footer">
        <button
          class="quiet"
          aria-label="Previous page"
          disabled={!earlier.length}
          onclick={() => (earlier = earlier.slice(0, -1))}
        >
          <ChevronLeft size={16} />
        </button>
        <span role="status">
          {rows.length ? `Rows ${integer(offset + 1)} to ${integer(offset + rows.length)}` : 'No rows'}
        </span>
        <button
          class="quiet"
          aria-label="Next page"
          disabled={!hasMore || offset !== earlier.length * PAGE_ROWS}
          onclick={() => (earlier = [...earlier, rows[rows.length - 1]])}
        >
          <ChevronRight size={16} />
        </button>
        {#if !table.key.length}<Badge text="Read-only: no primary key" />
        {:else if param('at')}<Badge
            tone={undo.size ? 'warning' : 'muted'}
            text="{plural(undo.size, 'row')} changed or deleted since"
          />{/if}
        <span class="grow"></span>
        {#if edits.size}
          <button onclick={() => edits.clear()}>Discard</button>
          <button class="primary" onclick={() => review(table)}>Review {plural(edits.size, 'change')}</button>
        {:else}
          <button class="quiet" onclick={() => page.reload()}>Reload</button>
          <Export name={table.name} {columns} {rows} />
          {#if hasMore || offset}
            <button class="quiet" title="Download all pages as CSV" onclick={() => (exported = currentView())}>
              <Download size={14} />All pages
            </button>
          {/if}
          {#if undo.size}
            {const atCursor = $derived(rows[cursor] && undo.get(rowId(table, rows[cursor])))}
            <button disabled={!atCursor} onclick={() => atCursor && restore(table, [atCursor])}>
              Restore this row
            </button>
            <button class="primary" onclick={() => restore(table, [...undo.values()])}>
              Restore {plural(undo.size, 'row')}
            </button>
          {/if}
        {/if}
      </div>
    {/if}
    {#if exported}<ExportAll {table} view={exported} onclose={() => (exported = undefined)} />{/if}
    {#if form}
      {const { row, column } = $derived(form)}
      <RowForm
        {table}
        {row}
        focus={column}
        staged={changesOf(row)}
        onstage={isEditable ? (changes) => stage(table, row, changes) : undefined}
        onclose={() => (form = undefined)}
      />
    {/if}
  {/snippet}
</Loaded>
