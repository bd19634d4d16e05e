<script lang="ts">
  import { Check, Code, draft, Field, Form, Name } from '../../../form';
  import { clauses, qualified } from '../../../sql/quote';
  import type { FormProps } from '../kind';
  import { rename } from './rename';

  let { entry }: FormProps = $props();

  const [form, old] = draft({ schema: '', name: '', query: '', options: '', materialized: false }, () => entry);
  const kind = $derived(form.materialized ? 'MATERIALIZED VIEW' : 'VIEW');
  const body = $derived(
    clauses(form.options && `WITH (${form.options})`, `AS\n${form.query.trimEnd().replace(/;$/, '')}`),
  );
  const isRedefined = $derived(form.query !== old.query || form.options !== old.options);
  const statements = $derived(
    entry
      ? [isRedefined && `CREATE OR REPLACE VIEW ${qualified(old)} ${body}`, ...rename(kind, old, form)]
      : [`CREATE ${kind} ${qualified(form)} ${body}`],
  );
</script>

<Form
  title={entry ? `Edit the view ${old.name}` : 'New view'}
  wide
  {statements}
  needs={[form.name, form.schema, form.query]}
>
  <Name bind:name={form.name} bind:schema={form.schema} />
  {#if old.materialized}
    <pre class="whole">{old.query}</pre>
    <p class="whole muted">To change the query of a materialized view, drop it and create it again.</p>
  {:else}
    <Code label="Query" bind:text={form.query} />
    <Field
      label="Options"
      kind="sql"
      whole
      suggestions={['security_invoker', 'security_barrier']}
      hint="Without security_invoker, the view reads its tables with its owner's privileges and policies."
      bind:value={form.options}
    />
  {/if}
  {#if !entry}<Check label="Materialized" bind:checked={form.materialized} />{/if}
</Form>
