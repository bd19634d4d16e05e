<!-- A field for each `$n`. An absent value is NULL. -->
<script lang="ts">
  let { count, values = $bindable() }: { count: number; values: (string | undefined)[] } = $props();
</script>

{#if count}
  <div class="toolbar">
    {#each { length: count }, at (at)}
      <label class="row mono">
        ${at + 1}
        <input
          size="14"
          placeholder={values[at] === undefined ? 'NULL' : 'empty'}
          bind:value={() => values[at] ?? '', (text) => (values[at] = text)}
        />
      </label>
      {#if values[at] !== undefined}
        <button class="small" onclick={() => (values[at] = undefined)}>
          Set ${at + 1} to NULL
        </button>
      {/if}
    {/each}
  </div>
{/if}
