<script lang="ts">
  import { names, relations, USER_SCHEMA } from '../../../api/catalog';
  import { Checks, draft, Field, Form } from '../../../form';
  import { clauses, identifier, qualified } from '../../../sql/quote';
  import { Resource } from '../../../state/resource.svelte';
  import type { FormProps } from '../kind';
  import { byOid } from './choices';

  let { table }: FormProps = $props();

  const [form] = draft(
    { name: '', table: '', timing: 'BEFORE', events: ['INSERT'], level: 'ROW', when: '', function: '', arguments: '' },
    () => table && { table: table.oid },
  );
  const tables = new Resource(relations);
  const functions = new Resource(() =>
    names(`SELECT format('%I.%I', nspname, proname) FROM pg_proc JOIN pg_namespace n ON n.oid = pronamespace
      WHERE prorettype = 'trigger'::regtype AND ${USER_SCHEMA} ORDER BY 1`),
  );
  const target = $derived(tables.data?.find(({ oid }) => oid === form.table));
  const statement = $derived(
    target &&
      clauses(
        `CREATE TRIGGER ${identifier(form.name)} ${form.timing} ${form.events.join(' OR ')} ON ${qualified(target)}`,
        `\n  FOR EACH ${form.level}`,
        form.when && `WHEN (${form.when})`,
        `EXECUTE FUNCTION ${form.function}(${form.arguments})`,
      ),
  );
</script>

<Form
  title="New trigger"
  statements={[statement]}
  needs={[form.name, form.function, form.events.length]}
  resources={[tables, functions]}
>
  <Field label="Name" bind:value={form.name} />
  <Field
    label="Table"
    choices={byOid(tables.data)}
    placeholder="Choose a table"
    disabled={!!table}
    bind:value={form.table}
  />
  <Field label="Timing" choices={['BEFORE', 'AFTER', 'INSTEAD OF']} bind:value={form.timing} />
  <Field label="For each" choices={['ROW', 'STATEMENT']} bind:value={form.level} />
  <Checks label="Events" choices={['INSERT', 'UPDATE', 'DELETE', 'TRUNCATE']} bind:chosen={form.events} />
  <Field
    label="Function"
    choices={functions.data ?? []}
    placeholder="Choose a function"
    hint="These are the functions that return trigger."
    bind:value={form.function}
  />
  <Field label="Arguments" kind="sql" bind:value={form.arguments} />
  <Field label="Only when" kind="lines" placeholder="OLD.price <> NEW.price" bind:value={form.when} />
</Form>
