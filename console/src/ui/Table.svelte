<!-- A sortable table for the console's own lists. `Grid` shows the user's data. -->
<script lang="ts" module>
  import type { Snippet } from 'svelte';
  import type { Measure } from './format';

  export interface TableColumn<T> {
    label: string;
    /** The field to show and to sort by. */
    key?: keyof T;
    /** Makes the column numeric. */
    format?: (value: Measure) => string;
    cell?: Snippet<[T]>;
    mono?: boolean;
    /** Takes the remaining width, and cuts longer text. */
    wide?: boolean;
  }
</script>

<script lang="ts" generics="T">
  interface Props {
    rows: T[];
    columns: TableColumn<T>[];
    empty: string;
    id?: keyof T;
    /** The rows that are shown at first. */
    page?: number;
    /** The LIMIT of the query for the rows. The table raises it when the user asks for more than it has. */
    limit?: number;
  }
  let { rows, columns, empty, id, page = 100, limit = $bindable() }: Props = $props();

  const PAGE = 100;
  let sort = $state<{ at: number; sign: number }>();
  let more = $state(0);
  const shown = $derived(page + more);
  const isCut = $derived(limit !== undefined && rows.length >= limit);

  const text = (row: T, { key }: TableColumn<T>): string | null => (key ? (row[key] as string | null) : null);
  const sorted = $derived.by(() => {
    if (!sort) return rows;
    const [column, sign] = [columns[sort.at], sort.sign];
    const compare = (a: string, b: string): number => (column.format ? Number(a) - Number(b) : a.localeCompare(b));
    return rows.toSorted((a, b) => sign * compare(text(a, column) ?? '', text(b, column) ?? ''));
  });

  function showMore(): void {
    more += 5 * PAGE;
    if (limit && isCut) limit = Math.max(limit, shown + 1);
  }

  function sortBy(at: number): void {
    sort = { at, sign: sort?.at === at ? -sort.sign : columns[at].format ? -1 : 1 };
  }
</script>

{#if rows.length}
  <div class="scroll">
    <table>
      <thead>
        <tr>
          {#each columns as column, at (at)}
            {const order = $derived(sort?.at !== at ? undefined : sort.sign > 0 ? 'ascending' : 'descending')}
            <th class={{ number: column.format, actions: column.label === 'Actions' }} aria-sort={order}>
              {#if column.key}
                <button onclick={() => sortBy(at)}>
                  {column.label}{order && (order === 'ascending' ? ' ↑' : ' ↓')}
                </button>
              {:else}
                <span class={{ unseen: column.label === 'Actions' }}>{column.label}</span>
              {/if}
            </th>
          {/each}
        </tr>
      </thead>
      <tbody>
        {#each sorted.slice(0, shown) as row, index (id ? row[id] : index)}
          <tr>
            {#each columns as column, at (at)}
              {const value = $derived(text(row, column))}
              <td
                class={{
                  number: column.format,
                  mono: column.mono,
                  wide: column.wide,
                  actions: column.label === 'Actions',
                }}
                title={column.wide ? value : undefined}
              >
                {#if column.cell}{@render column.cell(row)}{:else}{column.format?.(value) ?? value}{/if}
              </td>
            {/each}
          </tr>
        {/each}
      </tbody>
    </table>
  </div>
  {#if rows.length > shown || isCut}
    <div class="footer">
      {Math.min(shown, rows.length)} of {rows.length}{isCut ? ' or more' : ''}
      <button class="small" onclick={showMore}>Show more</button>
    </div>
  {/if}
{:else}
  <p class="empty">{empty}</p>
{/if}

<style>
  .scroll {
    position: relative;
    overflow-x: auto;
  }
  table {
    width: 100%;
    border-collapse: collapse;
  }
  th,
  td {
    height: 29px;
    max-width: 480px;
    padding: 0 12px;
    overflow: hidden;
    text-align: left;
    text-overflow: ellipsis;
    white-space: nowrap;
  }
  th {
    background: var(--panel);
    color: var(--muted);
    font-size: 12px;
    font-weight: 400;
  }
  th button {
    padding: 0;
    border: 0;
    background: none;
    color: inherit;
  }
  td {
    border-top: 1px solid var(--border);
  }
  .number {
    text-align: right;
    font-variant-numeric: tabular-nums;
  }
  tbody tr {
    background: var(--ground);
  }
  tbody tr:hover {
    background: var(--panel);
  }
  .actions {
    position: sticky;
    right: 0;
  }
  td.actions {
    background: inherit;
  }
  .wide {
    width: 100%;
    min-width: 160px;
    max-width: 0;
  }
  /* On a phone, the buttons would cover most of their row. */
  @media (width < 640px) {
    .actions {
      position: static;
    }
  }
</style>
