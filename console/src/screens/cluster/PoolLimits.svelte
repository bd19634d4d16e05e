<script lang="ts">
  import type { Entry } from '../../api/catalog';
  import { draft, Field, Form } from '../../form';
  import { identifier, literal } from '../../sql/quote';

  let { entry }: { entry: Entry } = $props();

  const [form, old] = draft({ usename: '', connections: '', transactions: '' }, () => entry);
  const alter = `ALTER ROLE ${identifier(old.usename)}`;
  const statements = $derived([
    form.connections !== old.connections && `${alter} CONNECTION LIMIT ${form.connections || -1}`,
    form.transactions !== old.transactions &&
      `${alter} SET max_active_transactions = ${form.transactions ? literal(form.transactions) : 'DEFAULT'}`,
  ]);
</script>

<Form title="Limits of {old.usename}" {statements} note="The limits apply to new sessions.">
  <Field
    label="Sessions"
    placeholder="no limit"
    hint="In the cluster. Further logins fail."
    bind:value={form.connections}
  />
  <Field
    label="Open transactions"
    placeholder="no limit"
    hint="On each node. Further ones queue."
    bind:value={form.transactions}
  />
</Form>
