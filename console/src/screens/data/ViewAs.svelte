<!-- Says whose view of the table this is, and takes a setting that policies read. -->
<script lang="ts">
  import { setParams } from '../../state/route.svelte';
  import type { Setting } from './table';

  /** `own` has the settings that the role gets when it logs in. */
  let { role, own, setting = $bindable() }: { role: string; own: Setting[]; setting?: Setting } = $props();

  const applied = $derived(
    own
      .filter(([, value]) => value)
      .map((it) => it.join(' = '))
      .join(', '),
  );

  let [name, value] = $state(['app.tenant', '']);

  function apply(event: SubmitEvent): void {
    event.preventDefault();
    setting = name && value ? [name, value] : undefined;
  }
</script>

<form class="toolbar" onsubmit={apply}>
  <span class="grow">As <strong>{role}</strong> sees it, read-only{applied && `, with ${applied}`}</span>
  <label class="row">
    With the setting <input class="mono" size="12" pattern=".+\..+" title="A name with a dot" bind:value={name} />
  </label>
  <input class="mono" size="12" aria-label="Value of the setting" placeholder="not set" bind:value />
  <button>Apply</button>
  <button type="button" onclick={() => setParams({ role: undefined })}>Leave</button>
</form>

<style>
  form {
    background: var(--selected);
  }
  span {
    min-width: 200px;
  }
</style>
