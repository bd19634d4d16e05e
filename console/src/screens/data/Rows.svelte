<!-- The rows of one table, and the changes staged for it. -->
<script lang="ts">
  import ChevronLeft from '@lucide/svelte/icons/chevron-left';
  import ChevronRight from '@lucide/svelte/icons/chevron-right';
  import History from '@lucide/svelte/icons/history';
  import { flushSync } from 'svelte';
  import { label, names, type Relation } from '../../api/catalog';
  import { diagnostic, type Diagnostic } from '../../api/http';
  import type { Value } from '../../api/session';
  import { openForm, pending } from '../../state/action.svelte';
  import { reloadAll, Resource } from '../../state/resource.svelte';
  import { href, param, setParams } from '../../state/route.svelte';
  import { withZone } from '../../sql/time';
  import Badge from '../../ui/Badge.svelte';
  import type { Pasted } from '../../ui/clipboard';
  import ErrorBox from '../../ui/ErrorBox.svelte';
  import Export from '../../ui/Export.svelte';
  import ExportAll from '../../ui/ExportAll.svelte';
  import { integer, plural } from '../../ui/format';
  import Grid, { type Selection } from '../../ui/Grid.svelte';
  import Loaded from '../../ui/Loaded.svelte';
  import Segments from '../../ui/Segments.svelte';
  import RowChart from '../chart/RowChart.svelte';
  import { isMeasure } from '../chart/series';
  import { structureOf } from '../schema/links';
  import CellEditor from './CellEditor.svelte';
  import { restoreSteps, rowId, type Changes, type Edit } from './edits';
  import Filters from './Filters.svelte';
  import { PAGE_ROWS, parseFilters, readPage, selectView, type View } from './page';
  import Review from './Review.svelte';
  import RowForm from './RowForm.svelte';
  import { Sheet } from './sheet';
  import { stagedEdits } from './staged';
  import { describe, readingSession, settingsOf, verifyDefinition, type Setting, type Table } from './table';
  import Timeline from './Timeline.svelte';
  import ViewAs from './ViewAs.svelte';

  /** With `role`, the table is read as that role. */
  let { relation, role }: { relation: Relation; role: string } = $props();

  let setting = $state.raw<Setting>();
  const roleSettings = new Resource(async () => (role ? settingsOf(role) : []));
  // As text, so that a reload which finds the same settings keeps the session.
  const settings = $derived(JSON.stringify([...(roleSettings.data ?? []), ...(setting ? [setting] : [])]));
  const session = $derived(readingSession(role, JSON.parse(settings)));
  $effect(() => session.close.bind(session));
  const otherRoles = new Resource(() =>
    names(
      `SELECT rolname FROM pg_roles WHERE rolname !~ '^pg_' AND rolname <> current_user AND pg_has_role(oid, 'MEMBER') ORDER BY 1`,
    ),
  );

  /** The last row of each earlier page. A new filter or order returns to the first page. */
  let earlier: Value[][] = $derived.by(() => (void [param('filter'), param('sort'), param('desc')], []));
  let cursor = $state(0);
  let grid = $state<Grid>();
  let display = $state('Rows');
  // Both keep the sheet that they were opened on, because a reload can move their row.
  let form = $state.raw<{ sheet: Sheet; row: number; column?: number }>();
  let editor = $state.raw<{ sheet: Sheet; row: number; column: number; typed?: string; cell: DOMRect }>();
  let refusal = $state.raw<Diagnostic>();

  const oid = $derived(relation.oid);
  const described = new Resource(() => describe(oid, role));
  const isEditable = $derived('rp'.includes(relation.kind) && !param('at') && !role);
  const edits = $derived(stagedEdits(isEditable ? oid : undefined));
  const currentView = (): View => ({
    filters: parseFilters(param('filter')),
    sort: param('sort'),
    descending: !!param('desc'),
    asOf: withZone(param('at')),
    after: earlier.at(-1),
    offset: earlier.length * PAGE_ROWS,
  });
  const page = new Resource(
    async () => described.data && roleSettings.data && readPage(session, described.data, currentView()),
  );
  const table = $derived(page.data?.table);
  const rows = $derived(page.data?.rows ?? []);
  const sheet = $derived(table && new Sheet(table, rows, edits));
  const failure = $derived(page.error ?? roleSettings.error);
  const hidden = $derived(table?.columns.filter(({ canSelect }) => !canSelect) ?? []);
  const canChange = (row: number, column: number): boolean => isEditable && !!sheet?.canChange(row, column);

  function mark(row: number, column: number): ReturnType<Sheet['mark']> {
    const undo = table && rows[row] && page.data?.undo.get(rowId(table, rows[row]));
    if (!undo) return sheet?.mark(row, column);
    return undo.kind !== 'update' ? 'deleted' : table.columns[column].number in undo.changes ? 'changed' : undefined;
  }

  function link(row: number, column: number): string | undefined {
    if (edits.size || !rows[row]) return undefined;
    const key = table?.references.find(
      ({ from }) => from.includes(column) && from.every((at) => rows[row][at] !== null),
    );
    if (!key) return undefined;
    const filter = JSON.stringify(key.from.map((at, index) => [key.to[index], '=', rows[row][at]]));
    return href('data', { table: key.target, filter, at: param('at'), role });
  }

  function open(row: number, column: number, typed?: string): void {
    refusal = undefined;
    if (!sheet || !grid) return;
    if (typed !== ' ' && canChange(row, column)) editor = { sheet, row, column, typed, cell: grid.move(0, 0) };
    else if (!typed?.trim()) form = { sheet, row, column };
  }

  function closeEditor(changes: Changes, down = 0, across = 0): void {
    if (Object.keys(changes).length) editor?.sheet.stage(editor.row, changes);
    // The grid cannot take the focus until the editor is gone.
    flushSync(() => (editor = undefined));
    grid?.move(down, across);
  }

  function stageForm(changes: Changes): void {
    const isNew = form?.row === Infinity;
    form?.sheet.stage(form.row, changes);
    flushSync(() => (form = undefined));
    if (isNew) grid?.move(Infinity, -Infinity);
  }

  function paste(pasted: Pasted, into: Selection): void {
    try {
      sheet?.paste(pasted, into, !page.data?.hasMore);
      refusal = undefined;
    } catch (error) {
      refusal = { ...diagnostic(error), hint: 'No cell was changed.' };
    }
  }

  function exportAll(table: Table): void {
    openForm(ExportAll, { name: table.name, ...selectView(table, { ...currentView(), after: undefined }) });
  }

  function review(): void {
    refusal = undefined;
    openForm(Review, { oid });
  }

  function restore(table: Table, chosen: Edit[]): void {
    const note =
      'Deleted rows are inserted, and changed ones get their earlier values, in one transaction. Newer rows stay.';
    pending.action = {
      title: `Restore ${plural(chosen.length, 'row')}`,
      steps: restoreSteps(table, chosen),
      isTransaction: true,
      verify: () => verifyDefinition(table),
      note,
    };
  }

  function sortBy(name: string): void {
    if (param('sort') !== name) setParams({ sort: name, desc: undefined });
    else setParams(param('desc') ? { sort: undefined, desc: undefined } : { desc: '1' });
  }
</script>

<Loaded resource={described}>
  {#snippet children(current)}
    <div class="toolbar">
      <h2 class="grow clip">{label(relation)}</h2>
      {#if page.data?.columns.some(isMeasure)}<Segments choices={['Rows', 'Chart']} bind:chosen={display} />{/if}

      <button
        aria-pressed={!!param('at')}
        disabled={edits.size > 0}
        onclick={() => setParams({ at: param('at') ? undefined : '-10s' })}
      >
        <History size={14} />History
      </button>
      {#if otherRoles.data?.length}
        <select aria-label="View as" disabled={edits.size > 0} bind:value={() => role, (role) => setParams({ role })}>
          <option value="">View as…</option>
          {#each otherRoles.data as it (it)}<option value={it}>{it}</option>{/each}
        </select>
      {/if}
      <a class="button" href={structureOf(relation)}>Structure</a>
    </div>
    <div class="toolbar">
      <Filters table={table ?? current} />
      <span class="grow"></span>
      <button title="Space" disabled={!sheet?.values[cursor]} onclick={() => (form = sheet && { sheet, row: cursor })}>
        Open row
      </button>
      <button
        disabled={!isEditable || !table?.columns.some(({ canInsert }) => canInsert)}
        onclick={() => (form = sheet && { sheet, row: Infinity })}
      >
        Add row
      </button>
      <button
        disabled={!isEditable ||
          !grid ||
          (rows[cursor] ? !table?.canDelete || !table.key.length : !sheet?.values[cursor])}
        onclick={() => grid && sheet?.remove(grid.selected())}
      >
        Delete row
      </button>
    </div>
    {#if role}<ViewAs {role} own={roleSettings.data ?? []} bind:setting />{/if}
    {#if param('at')}<Timeline />{/if}
    {#if failure}
      <div class="padded"><ErrorBox error={failure} retry={reloadAll} /></div>
    {:else if page.data}
      {const { table, columns, offset, hasMore, undo } = $derived(page.data)}
      {#if display === 'Chart' && columns.some(isMeasure)}<RowChart {columns} {rows} />{:else}
        {#key offset}
          <Grid
            {columns}
            {offset}
            {mark}
            {link}
            rows={sheet?.values ?? []}
            bind:this={grid}
            bind:row={cursor}
            sort={{ name: param('sort'), descending: !!param('desc') }}
            onsort={sortBy}
            onopen={open}
            ontype={open}
            onpaste={isEditable ? paste : undefined}
          />
        {/key}{/if}
      {#if refusal}<div class="padded"><ErrorBox error={refusal} /></div>{/if}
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
        {#if hidden.length}<span title={hidden.map(({ name }) => name).join(', ')}>
            <Badge text="{plural(hidden.length, 'column')} hidden by privileges" />
          </span>{/if}
        {#if !table.key.length}<Badge
            text="Read-only: {table.hasKey ? 'the primary key is hidden' : 'no primary key'}"
          />
        {:else if param('at')}<Badge
            tone={undo.size ? 'warning' : 'muted'}
            text="{plural(undo.size, 'row')} changed or deleted since"
          />{/if}
        <span class="grow"></span>
        <button class="quiet" onclick={reloadAll}>Reload</button>
        {#if edits.size}
          <button onclick={() => edits.clear()}>Discard</button>
          <button class="primary" onclick={review}>Review {plural(edits.size, 'change')}</button>
        {:else}
          <Export name={table.name} {columns} {rows} />
          {#if !role}<button class="quiet" onclick={() => exportAll(table)}>Export all</button>{/if}
          {#if undo.size && !role && !hidden.length}
            {const atCursor = $derived(rows[cursor] && undo.get(rowId(table, rows[cursor])))}
            <button disabled={!atCursor} onclick={() => atCursor && restore(current, [atCursor])}>
              Restore this row
            </button>
            <button class="primary" onclick={() => restore(current, [...undo.values()])}>
              Restore {plural(undo.size, 'row')}
            </button>
          {/if}
        {/if}
      </div>
    {/if}
    {#if editor}
      {const { sheet, row, column, typed, cell } = $derived(editor)}
      <CellEditor
        table={sheet.table}
        at={column}
        value={sheet.mark(row, column) === 'default' ? undefined : sheet.values[row][column]}
        {typed}
        {cell}
        onclose={closeEditor}
      />
    {/if}
    {#if form}
      {const { sheet, row, column } = $derived(form)}
      <RowForm
        table={sheet.table}
        row={sheet.stored[row]}
        focus={column}
        staged={sheet.changes(row)}
        canChange={(at) => isEditable && sheet.canChange(row, at)}
        onstage={stageForm}
        onclose={() => (form = undefined)}
      />
    {/if}
  {/snippet}
</Loaded>

<style>
  select {
    width: 140px;
  }
</style>
