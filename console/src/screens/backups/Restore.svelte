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
    /** The commit time of the loss that the restore is to undo. */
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
  const option = $derived(
    point.beforeCommit
      ? `before_commit = ${literal(point.beforeCommit)}`
      : point.backup
        ? `backup = ${literal(point.backup)}`
        : form.at && `at = ${literal(withZone(form.at))}`,
  );
  const reach = $derived(
    !lostAt
      ? ''
      : point.beforeCommit
        ? `It restores every commit before the loss at ${utc(lostAt)}. `
        : `The backups lack the commits between ${utc(point.time ?? lostAt)} and the loss at ${utc(lostAt)}. `,
  );
  const statement = $derived(
    clauses(
      `RESTORE ${form.kind} ${identifier(form.database)}${isTable ? `.${qualified(form)}` : ''}`,
      newName && `AS ${isTable ? qualified({ schema: form.schema, name: newName }) : identifier(newName)}`,
      `\n  FROM ${withOptions(place, option)}`,
    ),
  );
</script>

<Form
  title="Restore"
  statements={[lacksSchema && `CREATE SCHEMA ${identifier(form.schema)}`, statement]}
  needs={[name, form.database, !isTable || form.schema, tables.data, schemas.data]}
  resources={[tables, schemas]}
  note="{reach}It overwrites nothing. {isTable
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
    <Field
      label="Schema"
      isInvalid={!form.schema}
      suggestions={tables.data?.map(({ schema }) => schema)}
      bind:value={form.schema}
    />
  {/if}
  <Field label="New name" placeholder={newName || 'the same'} bind:value={form.as} />
  {#if !point.backup && !point.beforeCommit}<Field
      label="As of"
      kind="sql"
      placeholder="the newest state"
      hint="It is in UTC, unless it names a time zone."
      bind:value={form.at}
    />{/if}
</Form>
