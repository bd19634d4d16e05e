<script lang="ts" module>
  /** Each attribute has its column of `pg_roles`, its keyword and its label. */
  export const ATTRIBUTES = [
    ['rolcanlogin', 'LOGIN', 'Log in'],
    ['rolsuper', 'SUPERUSER', 'Superuser'],
    ['rolcreatedb', 'CREATEDB', 'Create databases'],
    ['rolcreaterole', 'CREATEROLE', 'Create roles'],
    ['rolbypassrls', 'BYPASSRLS', 'Bypass row security'],
  ] as const;
</script>

<script lang="ts">
  import { roles, type Entry } from '../../api/catalog';
  import { Check, Checks, draft, Field, Form } from '../../form';
  import { clauses, identifier, identifiers, literal } from '../../sql/quote';
  import { Resource } from '../../state/resource.svelte';
  import { setParams } from '../../state/route.svelte';
  import { keptMemberships } from './objections';

  let { entry }: { entry?: Entry } = $props();

  const PREDEFINED = ['pg_read_all_data', 'pg_write_all_data', 'pg_monitor', 'pg_signal_backend'];
  const others = new Resource(roles);
  const [form, old] = draft(
    {
      name: '',
      password: '',
      connections: '',
      until: '',
      memberships: [] as string[],
      rolcanlogin: false,
      rolsuper: false,
      rolcreatedb: false,
      rolcreaterole: false,
      rolbypassrls: false,
      rolinherit: true,
    },
    () => entry,
  );
  const name = $derived(identifier(form.name));

  function definition(password: string): string {
    const options = clauses(
      ...ATTRIBUTES.map(([key, word]) => form[key] !== old[key] && (form[key] ? word : `NO${word}`)),
      form.rolinherit !== old.rolinherit && (form.rolinherit ? 'INHERIT' : 'NOINHERIT'),
      form.connections !== old.connections && `CONNECTION LIMIT ${form.connections || -1}`,
      form.until !== old.until && `VALID UNTIL ${literal(form.until || 'infinity')}`,
      form.password && `PASSWORD ${literal(password)}`,
    );
    return entry ? options && `ALTER ROLE ${name} ${options}` : clauses('CREATE ROLE', name, options);
  }

  const joined = $derived(identifiers(form.memberships.filter((it) => !old.memberships.includes(it))));
  const left = $derived(old.memberships.filter((it) => !form.memberships.includes(it)));
  const statements = $derived([
    entry && form.name !== old.name && `ALTER ROLE ${identifier(old.name)} RENAME TO ${name}`,
    definition('') && { sql: definition(form.password), redacted: definition('***') },
    joined && `GRANT ${joined} TO ${name}`,
    left.length > 0 && `REVOKE ${identifiers(left)} FROM ${name}`,
  ]);
</script>

<Form
  title={entry ? `Edit the role ${old.name}` : 'New role'}
  {statements}
  needs={[form.name]}
  resources={[others]}
  objections={left.length ? keptMemberships(form.name, left) : undefined}
  onDone={() => setParams({ role: form.name })}
>
  <Field label="Name" bind:value={form.name} />
  <Field label="Password" kind="password" placeholder={entry ? 'unchanged' : 'none'} bind:value={form.password} />
  {#each ATTRIBUTES as [key, , label] (key)}<Check {label} bind:checked={form[key]} />{/each}
  <Check label="Inherit the privileges of its roles" bind:checked={form.rolinherit} />
  <Checks
    label="Member of"
    choices={[...(others.data ?? []), ...PREDEFINED].filter((it) => it !== old.name)}
    bind:chosen={form.memberships}
  />
  <Field label="Connection limit" placeholder="none" bind:value={form.connections} />
  <Field label="Password valid until" placeholder="YYYY-MM-DD" bind:value={form.until} />
</Form>
