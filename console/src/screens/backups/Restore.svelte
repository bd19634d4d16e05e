<script lang="ts">
  import { names, relations } from '../../api/catalog';
  import { draft, Field, Form } from '../../form';
  import { clauses, identifier, literal, qualified } from '../../sql/quote';
  import { utc, withZone } from '../../sql/time';
  import { Resource } from '../../state/resource.svelte';
  import { currentDatabase } from '../../state/route.svelte';
  import { withOptions, type Location } from './location';
  import type { RestorePoint } from './points';

  interface Props {
    place: Location;
    point: RestorePoint;
    subject?: Partial<Record<'database' | 'schema' | 'name', string>>;
    /** When the log has reported the statement that the restore is to undo. */
    lostAt?: number;
  }
  let { place, point, subject, lostAt }: Props = $props();

  const tables = new Resource(relations);
  const schemas = new Resource(() => names('SELECT nspname FROM pg_namespace'));
  const [form] = draft(
    { kind: 'TABLE', database: currentDatabase(), schema: 'public', name: '', as: '', at: '' },
    () => ({ ...subject, at: point.time && !point.backup ? utc(point.time) : '' }),
  );

  const isTable = $derived(form.kind === 'TABLE');
  const neighbors = $derived(tables.data?.filter(({ schema }) => schema === form.schema).map(({ name }) => name));
  const name = $derived(isTable ? form.name : form.database);
  const isTaken = $derived(isTable ? neighbors?.includes(name) : name === currentDatabase());
  const newName = $derived(form.as || (isTaken ? `${name}_restored` : ''));
  const lacksSchema = $derived(isTable && schemas.data?.includes(form.schema) === false);
  const timeHint = $derived(
    lostAt
      ? `Commits after this time are not restored. The loss was just before ${utc(lostAt)}, so try a later time if those in between matter.`
      : 'It is in UTC, unless it names a time zone.',
  );
  const statement = $derived(
    clauses(
      `RESTORE ${form.kind} ${identifier(form.database)}${isTable ? `.${qualified(form)}` : ''}`,
      newName && `AS ${isTable ? qualified({ schema: form.schema, name: newName }) : identifier(newName)}`,
      `\n  FROM ${withOptions(place, point.backup ? `backup = ${literal(point.backup)}` : form.at && `at = ${literal(withZone(form.at))}`)}`,
    ),
  );
</script>

<Form
  title="Restore"
  statements={[lacksSchema && `CREATE SCHEMA ${identifier(form.schema)}`, statement]}
  needs={[name, form.database, !isTable || form.schema, tables.data, schemas.data]}
  resources={[tables, schemas]}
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
    <Field
      label="Table"
      hint={subject?.name === ''
        ? 'Name one table of the schema, or restore the database under a new name.'
        : undefined}
      suggestions={neighbors}
      bind:value={form.name}
    />
    <Field
      label="Schema"
      isInvalid={!form.schema}
      hint={subject?.schema === ''
        ? 'The statement has found its table through a search path, which the log does not have.'
        : undefined}
      suggestions={tables.data?.map(({ schema }) => schema)}
      bind:value={form.schema}
    />
  {/if}
  <Field label="New name" placeholder={newName || 'the same'} bind:value={form.as} />
  {#if !point.backup}<Field
      label="As of"
      kind="sql"
      placeholder="the newest state"
      hint={timeHint}
      bind:value={form.at}
    />{/if}
</Form>
