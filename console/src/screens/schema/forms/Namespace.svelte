<script lang="ts">
  import { draft, Field, Form } from '../../../form';
  import { identifier, literal } from '../../../sql/quote';
  import type { FormProps } from '../kind';

  let { entry }: FormProps = $props();

  const [form, old] = draft({ name: '', comment: '' }, () => entry);
  const name = $derived(identifier(form.name));
  const statements = $derived([
    entry
      ? form.name !== old.name && `ALTER SCHEMA ${identifier(old.name)} RENAME TO ${name}`
      : `CREATE SCHEMA ${name}`,
    form.comment !== old.comment && `COMMENT ON SCHEMA ${name} IS ${literal(form.comment || null)}`,
  ]);
</script>

<Form title={entry ? `Edit the schema ${old.name}` : 'New schema'} {statements} needs={[form.name]}>
  <Field label="Name" bind:value={form.name} />
  <Field label="Comment" bind:value={form.comment} />
</Form>
