<!-- A field for each `$n`. A field that was never filled is NULL. -->
<script lang="ts">
  let { count, values = $bindable() }: { count: number; values: string[] } = $props();
</script>

{#if count}
  <div class="toolbar">
    {#each { length: count }, at (at)}
      <label class="row mono">
        ${at + 1} <input size="14" placeholder={values[at] === undefined ? 'NULL' : ''} bind:value={values[at]} />
      </label>
    {/each}
  </div>
{/if}
