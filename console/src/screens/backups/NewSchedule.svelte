<script lang="ts">
  import { Check, Field, Form } from '../../form';
  import { identifier, literal } from '../../sql/quote';
  import Destination from './Destination.svelte';
  import { withOptions, type Location } from './location';

  let { ondone }: { ondone: (place: Location) => void } = $props();

  const INTERVALS = [
    ['keep', 'Keep for'],
    ['every', 'Back up every'],
    ['full_every', 'Full backup every'],
  ] as const;
  const form = $state({
    name: '',
    location: '',
    passphraseFile: '',
    every: '1 hour',
    full_every: '1 day',
    keep: '7 days',
    archive: true,
  });
  /** The server would take a bare number for seconds. */
  const hasUnit = (interval: string): boolean => /[a-z:]/i.test(interval);
  const destination = $derived(
    withOptions(form, ...INTERVALS.map(([key]) => `${key} = ${literal(form[key])}`), !form.archive && 'archive = off'),
  );
</script>

<Form
  title="New schedule"
  statements={[`CREATE BACKUP SCHEDULE ${identifier(form.name)} TO ${destination}`]}
  needs={[form.name, form.location, ...INTERVALS.map(([key]) => hasUnit(form[key]))]}
  note="It backs up all databases, and begins at once."
  onDone={() => ondone(form)}
>
  <Field label="Name" bind:value={form.name} />
  {#each INTERVALS as [key, label] (key)}<Field
      {label}
      isInvalid={!hasUnit(form[key])}
      hint={hasUnit(form[key]) ? undefined : 'Add a unit, such as hours or days.'}
      bind:value={form[key]}
    />{/each}
  <Destination bind:location={form.location} bind:passphraseFile={form.passphraseFile} />
  <Check label="Archive all commits, so that any second can be restored" whole bind:checked={form.archive} />
</Form>
