<!-- The user's data. Only the visible rows and columns are in the document. -->
<script lang="ts" module>
  export type Selection = Record<'top' | 'bottom' | 'left' | 'right', number>;
</script>

<script lang="ts">
  import ArrowUpRight from '@lucide/svelte/icons/arrow-up-right';
  import type { Column, Value } from '../api/session';
  import { isNumeric, typeName } from '../sql/values';
  import { readCells, writeCells, type Pasted } from './clipboard';

  interface Props {
    columns: Column[];
    rows: Value[][];
    /** The row of the cursor. */
    row?: number;
    /** The number of rows on earlier pages. */
    offset?: number;
    sort?: { name: string; descending: boolean };
    onsort?: (name: string) => void;
    /** Enter or a double click. */
    onopen: (row: number, column: number) => void;
    /** A character was typed at the cursor. */
    ontype?: (row: number, column: number, character: string) => void;
    /** Delete pastes one NULL. */
    onpaste?: (pasted: Pasted, into: Selection) => void;
    mark?: (row: number, column: number) => 'changed' | 'deleted' | 'added' | 'default' | undefined;
    link?: (row: number, column: number) => string | undefined;
  }
  let {
    columns,
    rows,
    row = $bindable(0),
    offset = 0,
    sort,
    onsort,
    onopen,
    ontype,
    onpaste,
    mark,
    link,
  }: Props = $props();

  const ROW_HEIGHT = 28;
  const GUTTER = 56;
  const CHAR_WIDTH = 7.3;
  const MAX_WIDTH = 400;
  /** Rows beyond the visible ones, and rows that determine a column's width. */
  const OVERSCAN = 4;
  const SAMPLE = 100;
  const MAX_CHARS = 200;

  const id = $props.id();
  let element: HTMLElement;
  let view = $state({ top: 0, left: 0, width: 0, height: 0 });
  let column = $state(0);
  /** The other corner of the selection. */
  let anchor = $state<{ row: number; column: number }>();

  const layout = $derived.by(() => {
    let left = GUTTER;
    return columns.map((column, at) => {
      const lengths = rows.slice(0, SAMPLE).map((values, row) => (values[at]?.length ?? 9) + (link?.(row, at) ? 2 : 0));
      const chars = Math.max(column.name.length + typeName(column).length + 3, ...lengths);
      const width = Math.min(Math.ceil(chars * CHAR_WIDTH) + 26, MAX_WIDTH);
      left += width;
      return { ...column, at, width, left: left - width, numeric: isNumeric(column) };
    });
  });
  const totalWidth = $derived(layout.reduce((sum, { width }) => sum + width, GUTTER));
  const visibleColumns = $derived(
    layout.filter(({ left, width }) => left + width > view.left && left < view.left + view.width + MAX_WIDTH),
  );
  const visibleRows = $derived.by(() => {
    const first = Math.max(Math.floor(view.top / ROW_HEIGHT) - OVERSCAN, 0);
    const end = Math.min(Math.ceil((view.top + view.height) / ROW_HEIGHT) + OVERSCAN, rows.length);
    return Array.from({ length: end - first }, (_, at) => first + at);
  });
  const selection = $derived.by(() => {
    const other = anchor ?? { row, column };
    return {
      top: Math.min(row, other.row),
      bottom: Math.max(row, other.row),
      left: Math.min(column, other.column),
      right: Math.max(column, other.column),
    };
  });
  const hasCursor = $derived(visibleRows.includes(row) && visibleColumns.some(({ at }) => at === column));

  function select(toRow: number, toColumn: number, extend: boolean): void {
    anchor = extend ? (anchor ?? { row, column }) : undefined;
    row = Math.max(Math.min(toRow, rows.length - 1), 0);
    column = Math.max(Math.min(toColumn, columns.length - 1), 0);
  }

  // Rows can go away under the cursor.
  $effect(() => {
    if (selection.bottom >= Math.max(rows.length, 1)) select(row, column, false);
  });

  export function selected(): Selection {
    return selection;
  }

  /** Moves the cursor and scrolls to it. Returns the place of its cell in the window. */
  export function move(down: number, across: number, extend = false): DOMRect {
    select(row + down, column + across, extend);
    const { left, width } = layout[column];
    element.scrollTop = Math.min(Math.max(view.top, (row + 2) * ROW_HEIGHT - view.height), row * ROW_HEIGHT);
    element.scrollLeft = Math.min(Math.max(view.left, left + width - view.width), left - GUTTER);
    element.focus({ preventScroll: true });
    const { x, y } = element.getBoundingClientRect();
    return new DOMRect(
      x + left - element.scrollLeft,
      y + (row + 1) * ROW_HEIGHT - element.scrollTop,
      width,
      ROW_HEIGHT,
    );
  }

  function onkeydown(event: KeyboardEvent): void {
    if (event.target !== element || !rows.length || !columns.length) return;
    const page = Math.floor(view.height / ROW_HEIGHT) - 1;
    const moves: Record<string, [number, number]> = {
      ArrowUp: [-1, 0],
      ArrowDown: [1, 0],
      ArrowLeft: [0, -1],
      ArrowRight: [0, 1],
      PageUp: [-page, 0],
      PageDown: [page, 0],
      Home: [-Infinity, 0],
      End: [Infinity, 0],
    };
    if (event.key === 'Enter' || event.key === 'F2') onopen(row, column);
    else if (event.key in moves) move(...moves[event.key], event.shiftKey);
    else if (onpaste && (event.key === 'Delete' || event.key === 'Backspace'))
      onpaste({ cells: [[null]], isExact: true }, selection);
    else if (ontype && event.key.length === 1 && !event.ctrlKey && !event.metaKey) ontype(row, column, event.key);
    else return;
    event.preventDefault();
  }

  function oncopy(event: ClipboardEvent): void {
    if (document.activeElement !== element || !event.clipboardData) return;
    const { top, bottom, left, right } = selection;
    const values = rows.slice(top, bottom + 1).map((values) => values.slice(left, right + 1));
    writeCells(event.clipboardData, columns.slice(left, right + 1), values);
    event.preventDefault();
  }

  function paste({ clipboardData }: ClipboardEvent): void {
    if (document.activeElement === element && clipboardData) onpaste?.(readCells(clipboardData), selection);
  }
</script>

<svelte:document {oncopy} onpaste={paste} />

<div
  class="grid mono"
  role="grid"
  tabindex="0"
  aria-label="Rows"
  aria-rowcount={rows.length + 1}
  aria-colcount={columns.length}
  aria-activedescendant={hasCursor ? `${id}-${row}-${column}` : undefined}
  bind:this={element}
  bind:clientWidth={view.width}
  bind:clientHeight={view.height}
  onscroll={() => ([view.top, view.left] = [element.scrollTop, element.scrollLeft])}
  {onkeydown}
>
  <div class="content" style:width="{totalWidth}px" style:height="{(rows.length + 1) * ROW_HEIGHT}px">
    <div class="line head" role="row" aria-rowindex={1}>
      <span class="gutter" aria-hidden="true"></span>
      {#each visibleColumns as it (it.at)}
        <div
          class={['cell', { numeric: it.numeric }]}
          role="columnheader"
          aria-colindex={it.at + 1}
          style:left="{it.left}px"
          style:width="{it.width}px"
        >
          {#if onsort}
            <button onclick={() => onsort(it.name)}>
              {it.name}{sort?.name === it.name ? (sort.descending ? ' ↓' : ' ↑') : ''}
            </button>
          {:else}<strong>{it.name}</strong>{/if}
          <span class="muted">{typeName(it)}</span>
        </div>
      {/each}
    </div>
    {#each visibleRows as at (at)}
      <div class="line" role="row" aria-rowindex={at + 2} style:top="{(at + 1) * ROW_HEIGHT}px">
        <span class="gutter" aria-hidden="true">{offset + at + 1}</span>
        {#each visibleColumns as it (it.at)}
          {const value = $derived(rows[at][it.at])}
          {const target = $derived(link?.(at, it.at))}
          <div
            id="{id}-{at}-{it.at}"
            class={['cell', mark?.(at, it.at), { numeric: it.numeric, cursor: at === row && it.at === column }]}
            role="gridcell"
            tabindex="-1"
            aria-colindex={it.at + 1}
            aria-selected={at >= selection.top &&
              at <= selection.bottom &&
              it.at >= selection.left &&
              it.at <= selection.right}
            style:left="{it.left}px"
            style:width="{it.width}px"
            onmousedown={(event) => select(at, it.at, event.shiftKey)}
            onfocus={() => element.focus({ preventScroll: true })}
            onmouseenter={(event) => event.buttons === 1 && select(at, it.at, true)}
            ondblclick={() => onopen(at, it.at)}
          >
            {#if target}<a href={target} tabindex="-1" aria-label="Follow {value}" title="Open the referenced row">
                <ArrowUpRight size={14} />
              </a>{/if}{#if mark?.(at, it.at) === 'default'}<i>DEFAULT</i>
            {:else if value === null}<i>NULL</i>
            {:else if value === ''}<i>empty</i>
            {:else}{value.slice(0, MAX_CHARS).replaceAll('\n', '↵')}{value.length > MAX_CHARS ? '…' : ''}{/if}
          </div>
        {/each}
      </div>
    {/each}
  </div>
</div>

<style>
  .grid {
    flex: 1;
    min-height: 0;
    overflow: auto;
    outline: 0;
    contain: strict;
    user-select: none;
  }
  .content {
    position: relative;
    min-width: 100%;
  }
  .line {
    position: absolute;
    width: 100%;
    height: 28px;
    border-bottom: 1px solid var(--border);
    line-height: 27px;
  }
  .head {
    position: sticky;
    top: 0;
    z-index: 2;
    background: var(--panel);
    font-family: var(--sans);
  }
  .head button {
    height: 26px;
    padding: 0;
    border: 0;
    background: none;
    font-weight: 600;
  }
  .gutter {
    position: sticky;
    left: 0;
    z-index: 1;
    display: block;
    width: 56px;
    height: 27px;
    padding-right: 8px;
    border-right: 1px solid var(--border);
    background: var(--panel);
    color: var(--muted);
    font-size: 11px;
    text-align: right;
  }
  .cell {
    position: absolute;
    top: 0;
    height: 27px;
    padding: 0 12px;
    overflow: hidden;
    border-right: 1px solid var(--border);
    text-overflow: ellipsis;
    white-space: pre;
  }
  .numeric {
    text-align: right;
  }
  .cell[aria-selected='true'] {
    background: var(--selected);
  }
  .grid:focus .cursor {
    box-shadow: inset 0 0 0 2px var(--accent);
  }
  .cell.changed {
    background: color-mix(in srgb, var(--warning) 16%, var(--ground));
    font-weight: 600;
  }
  .cell.added,
  .cell.default {
    background: color-mix(in srgb, var(--good) 12%, var(--ground));
  }
  .cell.deleted {
    color: var(--bad);
    text-decoration: line-through;
  }
  .cell:has(a) {
    padding-right: 26px;
  }
  a {
    position: absolute;
    inset: 0 0 0 auto;
    display: grid;
    place-items: center;
    width: 24px;
  }
  i {
    padding: 0 4px;
    border: 1px solid var(--border);
    border-radius: 4px;
    color: var(--muted);
    font: 11px var(--sans);
  }
</style>
