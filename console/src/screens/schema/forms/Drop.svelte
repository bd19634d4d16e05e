<script lang="ts">
  import type { Entry } from '../../../api/catalog';
  import { Check, Form } from '../../../form';
  import { clauses } from '../../../sql/quote';
  import { ofDrop } from '../consequences';

  let { noun, entry, onDone }: { noun: string; entry: Entry; onDone?: () => void } = $props();

  let cascades = $state(false);
  // An index cannot be dropped concurrently together with its dependents.
  const statement = $derived(
    cascades ? clauses(entry.drop.replace(/^DROP INDEX CONCURRENTLY/, 'DROP INDEX'), 'CASCADE') : entry.drop,
  );
</script>

<Form
  title="Drop the {noun} {entry.name}"
  statements={[statement]}
  consequences={ofDrop(entry.address, cascades)}
  typedName={entry.name}
  {onDone}
>
  <Check label="Also drop the objects that depend on it" whole bind:checked={cascades} />
</Form>
