<script lang="ts">
  import { attributes, roles, type Attribute } from '../../../api/catalog';
  import { Check, Checks, draft, Field, Form } from '../../../form';
  import { clauses, identifier, identifiers, literal, qualified } from '../../../sql/quote';
  import { Resource } from '../../../state/resource.svelte';
  import type { FormProps } from '../kind';
  import { byOid, plainTables } from './choices';

  let { entry, table }: FormProps = $props();

  const [form, old] = draft(
    {
      name: '',
      table: '',
      operation: 'ALL',
      roles: [] as string[],
      using: '',
      check: '',
      comment: '',
      restrictive: false,
      enables: false,
    },
    () => entry ?? { table: table?.oid ?? '', enables: 't' },
  );
  const tables = new Resource(plainTables);
  const allRoles = new Resource(roles);
  const columns = new Resource(async () => (form.table ? attributes(form.table) : []));

  function templates(all: Attribute[] = []): [string, string][] {
    const byRole = all.filter(({ type }) => /^(text|name|character varying.*)$/.test(type));
    const byTenant = all.filter(({ type }) => /^(text|uuid|integer|bigint)$/.test(type));
    return [
      ['true', 'All rows'],
      ...byRole.map(({ name }): [string, string] => [
        `${identifier(name)} = current_user`,
        `${name} is the role's name`,
      ]),
      ...byTenant.map(({ name, type }): [string, string] => [
        `${identifier(name)} = nullif(current_setting('app.tenant', true), '')::${type}`,
        `${name} is the setting app.tenant`,
      ]),
    ];
  }

  const target = $derived(tables.data?.find(({ oid }) => oid === form.table));
  const [reads, writes] = $derived([form.operation !== 'INSERT', !/SELECT|DELETE/.test(form.operation)]);
  const condition = $derived(reads ? 'using' : 'check');
  const offered = $derived(templates(columns.data));
  const conditions = $derived(
    clauses(
      reads && form.using && `\n  USING (${form.using})`,
      writes && form.check && `\n  WITH CHECK (${form.check})`,
    ),
  );
  const name = $derived(target && `${identifier(form.name)} ON ${qualified(target)}`);
  // ALTER POLICY can neither change the command nor remove a condition.
  const statements = $derived([
    entry?.drop,
    clauses(
      'CREATE POLICY',
      name,
      form.restrictive && 'AS RESTRICTIVE',
      `FOR ${form.operation} TO ${identifiers(form.roles) || 'PUBLIC'}`,
      conditions,
    ),
    form.comment && `COMMENT ON POLICY ${name} IS ${literal(form.comment)}`,
    target?.row_security === 'f' && form.enables && `ALTER TABLE ${qualified(target)} ENABLE ROW LEVEL SECURITY`,
  ]);
</script>

<Form
  title={entry ? `Edit the policy ${old.name}` : 'New policy'}
  {statements}
  needs={[form.name, target, conditions]}
  resources={[tables, allRoles, columns]}
>
  <Field label="Name" bind:value={form.name} />
  <Field
    label="Table"
    choices={byOid(tables.data)}
    placeholder="Choose a table"
    disabled={!!old.table}
    bind:value={form.table}
  />
  <Checks label="Roles (none for all)" choices={allRoles.data} bind:chosen={form.roles} />
  <Field label="Command" choices={['ALL', 'SELECT', 'INSERT', 'UPDATE', 'DELETE']} bind:value={form.operation} />
  <Field
    label="Template"
    choices={offered}
    placeholder="A condition of your own"
    bind:value={() => offered.find(([sql]) => sql === form[condition])?.[0] ?? '', (sql) => (form[condition] = sql)}
  />
  {#if reads}<Field label="Condition on existing rows" kind="lines" bind:value={form.using} />{/if}
  {#if writes}<Field
      label="Condition on new rows"
      kind="lines"
      placeholder={reads ? 'the same' : ''}
      bind:value={form.check}
    />{/if}
  <Check label="Restrictive: rows must pass this policy and a permissive one" whole bind:checked={form.restrictive} />
  {#if target?.row_security === 'f'}<Check
      label="Turn on row security: roles without a policy then get no rows"
      whole
      bind:checked={form.enables}
    />{/if}
</Form>
