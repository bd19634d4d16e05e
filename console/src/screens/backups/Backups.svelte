<script lang="ts">
  import { entries } from '../../api/catalog';
  import { openForm } from '../../state/action.svelte';
  import { login } from '../../state/login.svelte';
  import { POLL_MS, Resource } from '../../state/resource.svelte';
  import Panel from '../../ui/Panel.svelte';
  import BackUp from './BackUp.svelte';
  import Contents from './Contents.svelte';
  import type { Location } from './location';
  import Schedules from './Schedules.svelte';

  const id = $props.id();
  const schedules = new Resource(
    () =>
      entries(`
        SELECT jobid AS id, name, location, paused, error, archive, encrypted, last_backup, extract(epoch FROM every) AS every,
          extract(epoch FROM keep) AS keep, extract(epoch FROM now() - last_backup) AS last, extract(epoch FROM now() - archived_until) AS archived,
          floor(extract(epoch FROM archived_until) * 1000) AS until
        FROM pg_backup_schedules ORDER BY name`),
    POLL_MS,
  );

  // The location is not in the URL: a link must not make the server contact an object store with its credentials.
  const key = `backups ${login.current?.user}`;
  let chosen = $state.raw<Location | null>(JSON.parse(sessionStorage.getItem(key) ?? 'null'));
  const location = $derived(chosen?.location || (schedules.data?.[0]?.location ?? ''));
  const passphraseFile = $derived(chosen?.passphraseFile ?? '');
  const place = $derived({ location, passphraseFile });
  let typedLocation = $derived(location);
  let typedFile = $derived(passphraseFile);

  function show({ location, passphraseFile }: Location): void {
    chosen = { location, passphraseFile };
    sessionStorage.setItem(key, JSON.stringify(chosen));
  }

  function submit(event: SubmitEvent): void {
    event.preventDefault();
    show({ location: typedLocation, passphraseFile: typedFile });
  }
</script>

<div class="page">
  <Schedules resource={schedules} onshow={show} />
  <form class="row wrap" onsubmit={submit}>
    <label class="row grow">
      Location <input
        class="grow mono"
        list={id}
        placeholder="/var/backups/phantomdb or s3://bucket/prefix"
        bind:value={typedLocation}
      />
    </label>
    <datalist {id}>
      {#each schedules.data ?? [] as it (it.id)}<option value={it.location}></option>{/each}
    </datalist>
    <input aria-label="Passphrase file" placeholder="Passphrase file" bind:value={typedFile} />
    <button>Show</button>
    <button
      type="button"
      onclick={() => openForm(BackUp, { place: { location: typedLocation, passphraseFile: typedFile }, ondone: show })}
    >
      Back up now
    </button>
  </form>
  {#if location}
    {#key place}<Contents {place} schedule={schedules.data?.find((it) => it.location === location)} />{/key}
  {:else}
    <Panel title="Timeline"><p class="empty">Create a schedule, or enter a location that has backups.</p></Panel>
  {/if}
</div>
