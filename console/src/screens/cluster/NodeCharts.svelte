<!-- A line for each node, so that the one that differs stands out. -->
<script lang="ts">
  import { nodeMetrics } from '../../api/history';
  import { rangeName, rangeSeconds, refreshInterval } from '../../state/range';
  import { Resource } from '../../state/resource.svelte';
  import { param, setParams } from '../../state/route.svelte';
  import Chart from '../../ui/Chart.svelte';
  import { amount, bytes, percent, seconds } from '../../ui/format';
  import Loaded from '../../ui/Loaded.svelte';
  import RangePicker from '../../ui/RangePicker.svelte';
  import Warnings from '../../ui/Warnings.svelte';

  let { ids }: { ids: string[] } = $props();

  const CHARTS = [
    ['Statements /s', 'statements_per_second', amount],
    ['Statement latency, p99', 'statement_p99_seconds', seconds],
    ['Sessions', 'sessions', amount],
    ['CPU, of a core', 'cpu_cores', percent],
    ['Memory', 'memory_bytes', bytes],
    ['Free disk space', 'disk_free_bytes', bytes],
  ] as const;

  const resource = new Resource(() => nodeMetrics(rangeSeconds()), refreshInterval);
  // As a text, the list stays the same from one poll to the next, and so do the charts and their zoom.
  const shown = $derived(ids.includes(param('node')) ? param('node') : ids.join(' '));
</script>

<div class="row wrap">
  <h2 class="grow">Metrics by node</h2>
  <select aria-label="Nodes in the charts" bind:value={() => param('node'), (node) => setParams({ node })}>
    <option value="">All nodes</option>
    {#each ids as id (id)}<option value={id}>Node {id}</option>{/each}
  </select>
  <RangePicker />
</div>
<Loaded {resource}>
  {#snippet children(history)}
    <Warnings of={history} />
    <div class="cards">
      {#key `${rangeName()} ${shown}`}
        {#each CHARTS as [title, metric, format] (metric)}
          <Chart
            {title}
            {history}
            {format}
            isComparison
            series={Object.fromEntries(shown.split(' ').map((id) => [`${metric} ${id}`, `node ${id}:`]))}
          />
        {/each}
      {/key}
    </div>
  {/snippet}
</Loaded>
