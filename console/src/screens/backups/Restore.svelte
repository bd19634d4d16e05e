<script lang="ts">
  import { relations } from '../../api/catalog';
  import { draft, Field, Form } from '../../form';
  import { clauses, identifier, literal, qualified } from '../../sql/quote';
  import { Resource } from '../../state/resource.svelte';
  import { currentDatabase } from '../../state/route.svelte';
  import { withOptions, type Location } from './location';
  import { utc, type RestorePoint } from './points';

  interface Props {
    place: Location;
    point: RestorePoint;
    subject?: Partial<Record<'database' | 'schema' | 'name', string>>;
  }
  let { place, point, subject }: Props = $props();

  const tables = new Resource(relations);
  const [form] = draft(
    { kind: 'TABLE', database: currentDatabase(), schema: 'public', name: '', as: '', at: '' },
    () => ({ ...subject, at: point.time && !point.backup ? utc(point.time) : '' }),
  );

  const isTable = $derived(form.kind === 'TABLE');
  const neighbors = $derived(tables.data?.filter(({ schema }) => schema === form.schema).map(({ name }) => name));
  const name = $derived(isTable ? form.name : form.database);
  const isTaken = $derived(isTable ? neighbors?.includes(name) : name === currentDatabase());
  const newName = $derived(form.as || (isTaken ? `${name}_restored` : ''));
  const statement = $derived(
    clauses(
      `RESTORE ${form.kind} ${identifier(form.database)}${isTable ? `.${qualified(form)}` : ''}`,
      newName && `AS ${isTable ? qualified({ schema: form.schema, name: newName }) : identifier(newName)}`,
      `\n  FROM ${withOptions(place, point.backup ? `backup = ${literal(point.backup)}` : form.at && `at = ${literal(form.at)}`)}`,
    ),
  );
</script>

<Form
  title="Restore"
  statements={[statement]}
  needs={[name, form.database, tables.data]}
  resources={[tables]}
  note="It overwrites nothing. {isTable
    ? 'Views and the foreign keys of other tables are not restored.'
    : 'Running sagas resume in the restored database.'}"
>
  <Field
    label="What"
    choices={[
      ['TABLE', 'A table'],
      ['DATABASE', 'A database'],
    ]}
    bind:value={form.kind}
  />
  <Field label="Database in the backup" bind:value={form.database} />
  {#if isTable}
    <Field label="Table" suggestions={neighbors} bind:value={form.name} />
    <Field label="Schema" suggestions={tables.data?.map(({ schema }) => schema)} bind:value={form.schema} />
  {/if}
  <Field label="New name" placeholder={newName || 'the same'} bind:value={form.as} />
  {#if !point.backup}<Field label="As of" kind="sql" placeholder="the newest state" bind:value={form.at} />{/if}
</Form>
