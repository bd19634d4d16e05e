<!-- Edits an object as the statement that defines it, so that no attribute of it is lost. -->
<script lang="ts">
  import { Code, draft, Form } from '../../../form';
  import { split } from '../../../sql/split';
  import type { FormProps } from '../kind';

  let { entry }: FormProps = $props();

  const [form, old] = draft({ name: '', before: '', definition: '', after: '' }, () => entry);
  const parts = $derived(split(form.definition));
  const note = $derived(
    parts.length > 1
      ? 'A definition is one statement.'
      : 'With another name or signature, the statement creates another object.',
  );
</script>

<Form
  title="Edit {old.name}"
  wide
  statements={[old.before, parts[0]?.text, old.after]}
  needs={[form.definition !== old.definition, parts.length === 1]}
  {note}
>
  <Code label="Definition" bind:text={form.definition} />
</Form>
