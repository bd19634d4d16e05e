<script lang="ts">
  import type { Entry } from '../../api/catalog';
  import { Check, Checks, draft, Field, Form } from '../../form';
  import { grantee, identifier, type Optional } from '../../sql/quote';
  import { inheritedIn } from './grants';
  import { ofSchema } from './objections';

  let { role, schema }: { role: string; schema: Entry } = $props();

  const [form, old] = draft(
    { name: '', direct: [] as string[], verb: '', privileges: ['SELECT'], future: true },
    () => schema,
  );
  const name = identifier(old.name);
  const change = (verb: string, privileges: string[], on: string): Optional =>
    verb &&
    privileges.length > 0 &&
    `${verb} ${privileges.join(', ')} ON ${on} ${verb === 'GRANT' ? 'TO' : 'FROM'} ${grantee(role)}`;

  function changeAll(privileges: string[], kind: string): Optional[] {
    const later = form.future && change(form.verb, privileges, kind);
    return [
      change(form.verb, privileges, `ALL ${kind} IN SCHEMA ${name}`),
      later && `ALTER DEFAULT PRIVILEGES IN SCHEMA ${name} ${later}`,
    ];
  }

  const statements = $derived([
    change(
      'GRANT',
      form.direct.filter((it) => !old.direct.includes(it)),
      `SCHEMA ${name}`,
    ),
    change(
      'REVOKE',
      old.direct.filter((it) => !form.direct.includes(it)),
      `SCHEMA ${name}`,
    ),
    ...changeAll(form.privileges, 'TABLES'),
    ...changeAll(form.privileges.includes('INSERT') ? ['USAGE'] : [], 'SEQUENCES'),
  ]);
</script>

<Form
  title="Privileges of {role} in {old.name}"
  {statements}
  objections={ofSchema(old.name, role, old.direct, form.direct, form.verb, form.privileges)}
  consequences={form.verb === 'REVOKE' ? inheritedIn(old.name, role, form.privileges) : undefined}
  note="A role needs USAGE on the schema to reach its tables, directly or through PUBLIC or another role."
>
  <Checks label="Granted on the schema" choices={['USAGE', 'CREATE']} bind:chosen={form.direct} />
  <Field label="On all its tables" choices={['GRANT', 'REVOKE']} placeholder="No change" bind:value={form.verb} />
  {#if form.verb}
    <Checks
      label="Privileges"
      choices={['SELECT', 'INSERT', 'UPDATE', 'DELETE', 'TRUNCATE']}
      bind:chosen={form.privileges}
    />
    <Check label="Also on the tables that you create later" whole bind:checked={form.future} />
  {/if}
</Form>
