import type { Component } from 'svelte';
import { entries, USER_RELATION, type Entry, type Relation } from '../../api/catalog';
import { openCurrent } from '../../state/conflict';
import type { TableColumn } from '../../ui/Table.svelte';

export interface FormProps {
  /** The object to change. */
  entry?: Entry;
  /** The table whose page has opened the form. */
  table?: Relation;
}

/** A kind of object in the catalog. */
export interface Kind {
  title: string;
  noun: string;
  /**
   * Returns a query for the objects; `scope` is a condition on their relation `c` and schema `n`. Beside what `columns` and the forms
   * read, its result has `name`, and may have:
   * - `schema`;
   * - `drop`, the statement that drops the object, and with it the object's `address`;
   * - `verb` and `command`, the label and the statement of one more button;
   * - `table`, the OID of a table that the name links to.
   */
  select: (scope: string) => string;
  columns: TableColumn<Entry>[];
  create?: Component<FormProps> | Component<Record<string, never>>;
  edit?: Component<FormProps & { entry: Entry }>;
}

export const RELATIONS = 'pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace';

/** Returns the column `address`, which identifies an object as `pg_depend` does. */
export function address(catalog: string, oid: string, column = '0'): string {
  return `concat_ws(' ', '${catalog}'::regclass::oid, ${oid}, ${column}) AS address`;
}

export function list(kind: Kind, table?: string): Promise<Entry[]> {
  return table ? entries(kind.select('c.oid = $1'), [table]) : entries(kind.select(USER_RELATION));
}

/** These columns change without a change of the object. */
const COUNTERS = { rows: '', scans: '', last: '' };

/** Opens a form that changes or drops a listed object, and that fails if someone else changes the object first. */
export function openOn<Props extends object>(
  kind: Kind,
  listed: Entry,
  table: string | undefined,
  form: Component<Props>,
  props: (entry: Entry) => NoInfer<Props>,
): Promise<void> {
  const read = async (): Promise<Entry | undefined> => {
    // The statement that drops an object has its whole name, which stays when a policy is replaced.
    const entry = (await list(kind, table ?? listed.table)).find(({ drop }) => drop === listed.drop);
    return entry && { ...entry, ...COUNTERS };
  };
  return openCurrent(`The ${kind.noun} ${listed.name}`, read, listed, form, props);
}
