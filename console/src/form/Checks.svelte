<!-- Chooses any number of names. `chosen` has them in the order of the clicks. -->
<script lang="ts">
  interface Props {
    label: string;
    choices?: string[];
    chosen: string[];
    showsOrder?: boolean;
  }
  let { label, choices = [], chosen = $bindable(), showsOrder }: Props = $props();
</script>

<fieldset class="whole">
  <legend>{label}</legend>
  <div class="row wrap">
    {#each new Set([...choices, ...chosen]) as it (it)}
      <label class="row card">
        <input
          type="checkbox"
          bind:checked={
            () => chosen.includes(it), (on) => (chosen = on ? [...chosen, it] : chosen.filter((other) => other !== it))
          }
        />
        <span class="clip">{it}</span>
        {#if showsOrder && chosen.length > 1 && chosen.includes(it)}<strong aria-hidden="true">
            {chosen.indexOf(it) + 1}
          </strong>{/if}
      </label>
    {/each}
  </div>
</fieldset>

<style>
  legend {
    padding: 0 0 2px;
  }
  div {
    gap: 4px;
    min-height: 28px;
    max-height: 140px;
    overflow-y: auto;
  }
  label {
    padding: 3px 8px;
  }
  label:has(:checked) {
    background: var(--selected);
  }
</style>
