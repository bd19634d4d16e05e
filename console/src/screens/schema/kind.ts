import type { Component } from 'svelte';
import type { Entry, Relation } from '../../api/catalog';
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
   * - `drop`, the statement that drops the object;
   * - `verb` and `command`, the label and the statement of one more button;
   * - `table`, the OID of a table that the name links to.
   */
  select: (scope: string) => string;
  columns: TableColumn<Entry>[];
  create?: Component<FormProps> | Component<Record<string, never>>;
  edit?: Component<FormProps & { entry: Entry }>;
}

export const RELATIONS = 'pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace';
