// Staged edits outlive the screen, so that a look at another table loses none.

import { SvelteMap } from 'svelte/reactivity';
import { login } from '../../state/login.svelte';
import { currentDatabase } from '../../state/route.svelte';
import type { Edit } from './edits';

const tables: Record<string, SvelteMap<string, Edit>> = {};

addEventListener('beforeunload', (event) => {
  if (Object.values(tables).some((edits) => edits.size)) event.preventDefault();
});

/** By `rowId`. */
export function stagedEdits(oid?: string): SvelteMap<string, Edit> {
  const key = JSON.stringify([login.current?.user, currentDatabase(), oid]);
  return (tables[key] ??= new SvelteMap());
}
