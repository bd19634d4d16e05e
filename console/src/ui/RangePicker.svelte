<script lang="ts">
  import { rangeName, RANGES } from '../state/range';
  import { setParams } from '../state/route.svelte';
</script>

<div class="segments" role="group" aria-label="Time range">
  {#each RANGES.keys() as it (it)}
    <button aria-pressed={it === rangeName()} onclick={() => setParams({ range: it })}>{it}</button>
  {/each}
</div>
