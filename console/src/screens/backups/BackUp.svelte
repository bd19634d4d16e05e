<script lang="ts">
  import { Check, draft, Form } from '../../form';
  import { identifier } from '../../sql/quote';
  import { currentDatabase } from '../../state/route.svelte';
  import Destination from './Destination.svelte';
  import { withOptions, type Location } from './location';

  let { place, ondone }: { place: Location; ondone: (place: Location) => void } = $props();

  const [form] = draft({ location: '', passphraseFile: '', oneDatabase: false, incremental: false }, () => ({
    ...place,
  }));
  const scope = $derived(form.oneDatabase ? `DATABASE ${identifier(currentDatabase())}` : 'CLUSTER');
</script>

<Form
  title="Back up now"
  statements={[`BACKUP ${scope} TO ${withOptions(form, form.incremental && 'incremental')}`]}
  needs={[form.location]}
  onDone={() => ondone(form)}
>
  <Destination bind:location={form.location} bind:passphraseFile={form.passphraseFile} />
  <Check label="Only this database" bind:checked={form.oneDatabase} />
  <Check label="Incremental" bind:checked={form.incremental} />
</Form>
