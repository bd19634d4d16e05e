<script lang="ts">
  let { label, checked = $bindable(), whole }: { label: string; checked: boolean; whole?: boolean } = $props();
</script>

<label class={['row', { whole }]}><input type="checkbox" bind:checked />{label}</label>
