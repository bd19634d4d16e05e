// Staged edits outlive the screen, so that a look at another table loses none.

import { SvelteMap } from 'svelte/reactivity';
import { login } from '../../state/login.svelte';
import { currentDatabase } from '../../state/route.svelte';
import type { Edit } from './edits';
import type { Table } from './table';

const tables: Record<string, SvelteMap<string, Edit>> = {};

addEventListener('beforeunload', (event) => {
  if (Object.values(tables).some((edits) => edits.size)) event.preventDefault();
});

/** By `rowId`. Edits refer to columns by position, so they belong to one definition of the table. */
export function stagedEdits(table?: Table): SvelteMap<string, Edit> {
  const key = JSON.stringify([login.current?.user, currentDatabase(), table?.oid, table?.columns, table?.key]);
  return (tables[key] ??= new SvelteMap());
}
