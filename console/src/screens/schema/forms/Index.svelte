<script lang="ts">
  import { Check, Checks, Field, Form } from '../../../form';
  import { clauses, identifier, identifiers, qualified } from '../../../sql/quote';
  import { Resource } from '../../../state/resource.svelte';
  import type { FormProps } from '../kind';
  import { columnNames } from './choices';

  let { table }: FormProps = $props();

  const METHODS: [string, string][] = [
    ['btree', 'btree: equality, ranges and order'],
    ['hash', 'hash: equality'],
    ['gin', 'gin: JSON, arrays and words'],
    ['gist', 'gist: overlapping ranges'],
  ];
  const columns = new Resource(() => columnNames(table?.oid));
  const form = $state({
    name: '',
    method: 'btree',
    columns: [] as string[],
    expressions: '',
    included: [] as string[],
    where: '',
    unique: false,
    covers: false,
  });

  const isBtree = $derived(form.method === 'btree');
  const keys = $derived([identifiers(form.columns), form.expressions].filter(Boolean).join(', '));
  const statement = $derived(
    table &&
      clauses(
        isBtree && form.unique ? 'CREATE UNIQUE INDEX' : 'CREATE INDEX',
        table.kind !== 'p' && 'CONCURRENTLY',
        form.name && identifier(form.name),
        `ON ${qualified(table)} USING ${form.method} (${keys})`,
        isBtree && form.covers && form.included.length > 0 && `INCLUDE (${identifiers(form.included)})`,
        form.where && `WHERE ${form.where}`,
      ),
  );
</script>

<Form title="New index" statements={[statement]} needs={[keys]} resources={[columns]}>
  <Field label="Name" placeholder="automatic" bind:value={form.name} />
  <Field label="Method" choices={METHODS} bind:value={form.method} />
  <Checks label="Columns" choices={columns.data} showsOrder bind:chosen={form.columns} />
  <Field label="Further keys" kind="sql" placeholder="lower(email), created DESC" bind:value={form.expressions} />
  <Field label="Only rows where" kind="sql" placeholder="deleted IS NULL" bind:value={form.where} />
  {#if isBtree}
    <Check label="Unique" bind:checked={form.unique} />
    <Check label="Store further columns in it" bind:checked={form.covers} />
    {#if form.covers}<Checks label="Included columns" choices={columns.data} bind:chosen={form.included} />{/if}
  {/if}
</Form>
