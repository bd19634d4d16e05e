<script lang="ts">
  import { names } from '../../../api/catalog';
  import { Check, draft, Field, Form, Name } from '../../../form';
  import { syntaxError } from '../../../sql/json';
  import { identifier, literal, qualified, type Optional } from '../../../sql/quote';
  import { Resource } from '../../../state/resource.svelte';
  import type { FormProps } from '../kind';
  import { rename } from './rename';

  let { entry }: FormProps = $props();

  const [form, old] = draft({ schema: '', name: '', validation: '', paths: '', unique: false }, () => entry);
  const installed = new Resource(() =>
    names(`SELECT nspname FROM pg_extension JOIN pg_namespace n ON n.oid = extnamespace WHERE extname = 'documents'`),
  );
  const extension = $derived(identifier(installed.data?.[0] ?? form.schema));
  const problem = $derived(form.validation && syntaxError(form.validation));

  function create(): Optional[] {
    return [
      !installed.data?.length && `CREATE EXTENSION documents SCHEMA ${extension}`,
      `SELECT ${extension}.doc_create(${literal(qualified(form))}, ${literal(form.validation || null)})`,
    ];
  }

  function change(): Optional[] {
    const alter = form.validation !== old.validation && `ALTER TABLE ${qualified(old)}`;
    return [
      alter && old.validation && `${alter} DROP CONSTRAINT doc_schema`,
      alter &&
        form.validation &&
        `${alter} ADD CONSTRAINT doc_schema CHECK (${extension}.doc_validate(doc, ${literal(form.validation)}))`,
      ...rename('TABLE', old, form),
    ];
  }

  const statements = $derived.by(() => {
    const others = (entry ? change() : create()).filter(Boolean);
    const paths = form.paths
      .split(',')
      .map((path) => path.trim())
      .filter(Boolean);
    const keys = paths.map((path) => `${extension}.doc_key(doc, ${literal(path)})`).join(', ');
    const index = `${form.unique ? 'UNIQUE ' : ''}INDEX${others.length ? '' : ' CONCURRENTLY'}`;
    return [...others, keys && `CREATE ${index} ON ${qualified(form)} (${keys})`];
  });
</script>

<Form
  title={entry ? `Edit the collection ${old.name}` : 'New collection'}
  {statements}
  needs={[form.name, form.schema, installed.data, !problem]}
  resources={[installed]}
>
  <Name bind:name={form.name} bind:schema={form.schema} />
  <Field
    label="JSON Schema"
    kind="lines"
    placeholder={JSON.stringify({ required: ['total'] })}
    isInvalid={!!problem}
    hint={problem || 'Without one, the collection takes any document.'}
    bind:value={form.validation}
  />
  <Field label="New index on the paths" kind="sql" whole placeholder="customer.id, total" bind:value={form.paths} />
  {#if form.paths}<Check label="Unique" bind:checked={form.unique} />{/if}
</Form>
