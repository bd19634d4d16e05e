<!-- One whole value of a result. -->
<script lang="ts">
  import type { Column, Value } from '../../api/session';
  import { isContainer, members } from '../../sql/json';
  import { isJson } from '../../sql/values';
  import Dialog from '../../ui/Dialog.svelte';
  import JsonTree from '../../ui/JsonTree.svelte';
  import Segments from '../../ui/Segments.svelte';

  let { column, value, onclose }: { column: Column; value: Value; onclose: () => void } = $props();

  const hasTree = $derived(value !== null && isJson(column) && isContainer(value) && members(value).length > 0);
  let view = $state('Tree');
</script>

<Dialog title={column.name} {onclose}>
  {#if hasTree}<div><Segments choices={['Tree', 'Text']} bind:chosen={view} /></div>{/if}
  {#if value === null}<p class="muted">The value is NULL.</p>
  {:else if hasTree && view === 'Tree'}<JsonTree json={value} />
  {:else}<textarea class="mono" aria-label="Value" rows="12" readonly {value}></textarea>{/if}
</Dialog>
