<script lang="ts">
  import { names } from '../../../api/catalog';
  import { Check, Checks, Field, Form } from '../../../form';
  import { clauses, identifier, identifiers, qualified } from '../../../sql/quote';
  import { Resource } from '../../../state/resource.svelte';
  import type { FormProps } from '../kind';
  import { byOid, columnNames, plainTables } from './choices';

  let { table }: FormProps = $props();

  const ACTIONS = ['RESTRICT', 'CASCADE', 'SET NULL', 'SET DEFAULT'];
  const form = $state({
    kind: 'FOREIGN KEY',
    name: '',
    columns: [] as string[],
    target: '',
    onDelete: '',
    onUpdate: '',
    check: '',
    deferred: false,
    unchecked: false,
  });
  const columns = new Resource(() => columnNames(table?.oid));
  const tables = new Resource(plainTables);
  const keys = new Resource(async () => ({
    target: form.target,
    lists: await names(
      `SELECT (SELECT string_agg(pg_get_indexdef(indexrelid, n, false), ', ' ORDER BY n) FROM generate_series(1, indnkeyatts) n)
       FROM pg_index WHERE indrelid = $1 AND indisunique AND indpred IS NULL AND indexprs IS NULL ORDER BY NOT indisprimary, 1`,
      [form.target || null],
    ),
  }));
  const target = $derived(tables.data?.find(({ oid }) => oid === form.target));
  const targetKeys = $derived(target && keys.data?.target === target.oid ? [...new Set(keys.data.lists)] : undefined);
  let key = $derived(targetKeys?.[0] ?? '');

  const [isForeign, isCheck] = $derived([form.kind === 'FOREIGN KEY', form.kind === 'CHECK']);
  const subject = $derived(isCheck ? form.check : identifiers(form.columns));
  const statement = $derived(
    clauses(
      table && `ALTER TABLE ${qualified(table)} ADD`,
      form.name && `CONSTRAINT ${identifier(form.name)}`,
      `${form.kind} (${subject})`,
      isForeign &&
        target &&
        clauses(
          `\n  REFERENCES ${qualified(target)} (${key})`,
          form.onDelete && `ON DELETE ${form.onDelete}`,
          form.onUpdate && `ON UPDATE ${form.onUpdate}`,
        ),
      !isCheck && form.deferred && 'DEFERRABLE INITIALLY DEFERRED',
      (isForeign || isCheck) && form.unchecked && 'NOT VALID',
    ),
  );
</script>

<Form
  title="New constraint"
  statements={[statement]}
  needs={[subject, !isForeign || key]}
  resources={[columns, tables, keys]}
>
  <Field label="Kind" choices={['FOREIGN KEY', 'PRIMARY KEY', 'UNIQUE', 'CHECK']} bind:value={form.kind} />
  <Field label="Name" placeholder="automatic" bind:value={form.name} />
  {#if isCheck}<Field label="Condition" kind="lines" placeholder="price > 0" bind:value={form.check} />
  {:else}<Checks label="Columns" choices={columns.data} showsOrder bind:chosen={form.columns} />{/if}
  {#if isForeign}
    <Field
      label="Referenced table"
      choices={byOid(tables.data)}
      placeholder="Choose a table"
      bind:value={form.target}
    />
    <Field
      label="Referenced key"
      choices={targetKeys ?? []}
      hint={targetKeys?.length === 0 ? 'That table needs a primary key or a unique constraint first.' : undefined}
      bind:value={key}
    />
    <Field label="On delete" choices={ACTIONS} placeholder="NO ACTION" bind:value={form.onDelete} />
    <Field label="On update" choices={ACTIONS} placeholder="NO ACTION" bind:value={form.onUpdate} />
  {/if}
  {#if !isCheck}<Check label="Check at commit" whole bind:checked={form.deferred} />{/if}
  {#if isForeign || isCheck}<Check
      label="Validate the existing rows later, which keeps the lock short"
      whole
      bind:checked={form.unchecked}
    />{/if}
</Form>
