<!-- The SQL editor as a field. It is large, and is loaded only for a form that has it. -->
<script lang="ts">
  let { label, text = $bindable() }: { label: string; text: string } = $props();
</script>

<div class="whole" role="group" aria-label={label}>
  {label}
  <div class="card">{#await import('../ui/Editor.svelte') then { default: Editor }}<Editor bind:text />{/await}</div>
</div>

<style>
  .card {
    --height: 200px;
    min-height: 200px;
    overflow: hidden;
  }
</style>
