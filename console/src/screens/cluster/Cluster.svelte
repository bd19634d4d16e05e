<script lang="ts">
  import type { Component } from 'svelte';
  import Views from '../../ui/Views.svelte';
  import Log from './Log.svelte';
  import Metrics from './Metrics.svelte';
  import Nodes from './Nodes.svelte';
  import Pools from './Pools.svelte';
  import Ranges from './Ranges.svelte';

  const VIEWS: Record<string, Component> = { Nodes, Ranges, Pools, Log, Metrics };
</script>

<Views views={Object.keys(VIEWS)}>
  {#snippet children(view)}
    {const View = $derived(VIEWS[view])}
    <div class="page"><View /></div>
  {/snippet}
</Views>
