import { label, type Relation } from '../../api/catalog';
import { href } from '../../state/route.svelte';

/** Returns the address of the page on which a table or view is changed. */
export function structureOf(relation: Relation): string {
  const isView = 'vm'.includes(relation.kind);
  return href('schema', isView ? { view: 'views', q: label(relation) } : { view: 'tables', table: relation.oid });
}
