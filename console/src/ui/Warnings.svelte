<!-- The nodes that a view of the history lacks. -->
<script lang="ts">
  let { of }: { of: { warnings: string[] } } = $props();
</script>

{#each of.warnings as warning (warning)}<p class="note warning" role="status">{warning}</p>{/each}
