<!-- Chooses one of a few views. -->
<script lang="ts">
  let { choices, chosen = $bindable() }: { choices: string[]; chosen: string } = $props();
</script>

<div class="segments">
  {#each choices as it (it)}<button type="button" aria-pressed={chosen === it} onclick={() => (chosen = it)}>
      {it}
    </button>{/each}
</div>
