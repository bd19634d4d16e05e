<script lang="ts">
  import { Check, draft, Field, Form, Name } from '../../../form';
  import { clauses, qualified } from '../../../sql/quote';
  import type { FormProps } from '../kind';
  import { rename } from './rename';

  let { entry }: FormProps = $props();

  const [form, old] = draft(
    { schema: '', name: '', type: 'bigint', next: '', increment: '1', min: '', max: '', cache: '1', cycle: false },
    () => entry,
  );
  const options = $derived(
    clauses(
      form.type !== old.type && `AS ${form.type}`,
      form.increment !== old.increment && `INCREMENT ${form.increment}`,
      form.min !== old.min && (form.min ? `MINVALUE ${form.min}` : 'NO MINVALUE'),
      form.max !== old.max && (form.max ? `MAXVALUE ${form.max}` : 'NO MAXVALUE'),
      form.next && `${entry ? 'RESTART' : 'START'} WITH ${form.next}`,
      form.cache !== old.cache && `CACHE ${form.cache}`,
      form.cycle !== old.cycle && (form.cycle ? 'CYCLE' : 'NO CYCLE'),
    ),
  );
  const statements = $derived(
    entry
      ? [options && `ALTER SEQUENCE ${qualified(old)} ${options}`, ...rename('SEQUENCE', old, form)]
      : [clauses('CREATE SEQUENCE', qualified(form), options)],
  );
</script>

<Form
  title={entry ? `Edit the sequence ${old.name}` : 'New sequence'}
  {statements}
  needs={[form.name, form.schema, form.increment, form.cache]}
>
  <Name bind:name={form.name} bind:schema={form.schema} />
  <Field label="Next value" placeholder={entry ? 'unchanged' : 'automatic'} bind:value={form.next} />
  <Field label="Increment" bind:value={form.increment} />
  <Field label="Minimum" placeholder="automatic" bind:value={form.min} />
  <Field label="Maximum" placeholder="automatic" bind:value={form.max} />
  <Field label="Type" choices={['bigint', 'integer', 'smallint']} bind:value={form.type} />
  <Field label="Cache" bind:value={form.cache} />
  <Check label="Start again after the last value" bind:checked={form.cycle} />
</Form>
