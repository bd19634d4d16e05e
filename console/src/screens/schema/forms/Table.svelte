<script lang="ts">
  import { roles } from '../../../api/catalog';
  import { Check, draft, Field, Form, Name } from '../../../form';
  import { identifier, literal, qualified } from '../../../sql/quote';
  import { Resource } from '../../../state/resource.svelte';
  import type { FormProps } from '../kind';
  import { rename } from './rename';

  let { entry }: FormProps = $props();

  const owners = new Resource(roles);
  const [form, old] = draft(
    { schema: '', name: '', owner: '', comment: '', secured: false, forced: false },
    () => entry,
  );
  const alter = `ALTER TABLE ${qualified(old)}`;
  const statements = $derived([
    form.comment !== old.comment && `COMMENT ON TABLE ${qualified(old)} IS ${literal(form.comment || null)}`,
    form.secured !== old.secured && `${alter} ${form.secured ? 'ENABLE' : 'DISABLE'} ROW LEVEL SECURITY`,
    form.forced !== old.forced && `${alter} ${form.forced ? 'FORCE' : 'NO FORCE'} ROW LEVEL SECURITY`,
    form.owner !== old.owner && `${alter} OWNER TO ${identifier(form.owner)}`,
    ...rename('TABLE', old, form),
  ]);
</script>

<Form title="Edit the table {old.name}" {statements} needs={[form.name]} resources={[owners]}>
  <Name bind:name={form.name} bind:schema={form.schema} />
  <Field label="Comment" bind:value={form.comment} />
  <Field label="Owner" choices={[...new Set([old.owner, ...(owners.data ?? [])])]} bind:value={form.owner} />
  <Check label="Row security" bind:checked={form.secured} />
  <Check label="Policies also apply to the owner" bind:checked={form.forced} />
</Form>
