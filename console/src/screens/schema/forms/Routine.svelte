<script lang="ts">
  import { Check, Code, Field, Form, Name } from '../../../form';
  import { clauses, dollarQuoted, qualified } from '../../../sql/quote';
  import { Resource } from '../../../state/resource.svelte';
  import { typeNames } from './choices';

  const types = new Resource(typeNames);
  const form = $state({
    schema: '',
    name: '',
    arguments: '',
    result: '',
    language: 'plpgsql',
    volatility: 'VOLATILE',
    definer: false,
    body: 'BEGIN\n  \nEND',
  });
  const statement = $derived(
    clauses(
      `CREATE FUNCTION ${qualified(form)}(${form.arguments}) RETURNS ${form.result || 'void'}`,
      `\nLANGUAGE ${form.language} ${form.volatility}`,
      form.definer && 'SECURITY DEFINER SET search_path = pg_catalog, pg_temp',
      `AS ${dollarQuoted(form.body)}`,
    ),
  );
</script>

<Form
  title="New function"
  wide
  statements={[statement]}
  needs={[form.name, form.schema]}
  resources={[types]}
  note={form.definer ? 'Every role can call it. Its body must name tables with their schemas.' : undefined}
>
  <Name bind:name={form.name} bind:schema={form.schema} />
  <Field label="Arguments" kind="sql" placeholder="price numeric, quantity integer" bind:value={form.arguments} />
  <Field
    label="Returns"
    kind="sql"
    placeholder="void"
    suggestions={['trigger', ...(types.data ?? [])]}
    bind:value={form.result}
  />
  <Field label="Language" choices={['plpgsql', 'sql']} bind:value={form.language} />
  <Field label="Volatility" choices={['VOLATILE', 'STABLE', 'IMMUTABLE']} bind:value={form.volatility} />
  <Code label="Body" bind:text={form.body} />
  <Check label="Run with the owner's privileges" bind:checked={form.definer} />
</Form>
