<script lang="ts">
  import { clauses } from '../sql/quote';
  import Check from './Check.svelte';
  import Form from './Form.svelte';

  let { noun, name, sql, onDone }: { noun: string; name: string; sql: string; onDone?: () => void } = $props();

  let cascades = $state(false);
  // An index cannot be dropped concurrently together with its dependents.
  const statement = $derived(
    cascades ? clauses(sql.replace(/^DROP INDEX CONCURRENTLY/, 'DROP INDEX'), 'CASCADE') : sql,
  );
</script>

<Form title="Drop the {noun} {name}" statements={[statement]} typedName={name} {onDone}>
  <Check label="Also drop the objects that depend on it" whole bind:checked={cascades} />
</Form>
