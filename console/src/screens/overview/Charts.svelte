<!-- This node's metric history. It needs no login. -->
<script lang="ts">
  import { history, status } from '../../api/node';
  import { Resource } from '../../state/resource.svelte';
  import { param, setParams } from '../../state/route.svelte';
  import Chart from '../../ui/Chart.svelte';
  import { amount, bytes, percent, seconds, type Measure } from '../../ui/format';
  import Loaded from '../../ui/Loaded.svelte';

  const SAMPLE_MS = 5000;
  const RANGES = new Map([
    ['5m', 300],
    ['1h', 3600],
    ['6h', 21_600],
    ['1d', 86_400],
    ['7d', 604_800],
    ['30d', 2_592_000],
  ]);
  const CHARTS: [string, (value: Measure) => string, Record<string, string>][] = [
    ['Throughput /s', amount, { statements_per_second: 'statements', commits_per_second: 'commits' }],
    ['Statement latency', seconds, { statement_p50_seconds: 'p50', statement_p99_seconds: 'p99' }],
    ['Commit latency', seconds, { commit_p50_seconds: 'p50', commit_p99_seconds: 'p99' }],
    ['Sessions', amount, { sessions: 'open', waiting_transactions: 'blocked' }],
    ['Errors /s', amount, { errors_per_second: 'all', conflicts_per_second: 'conflicts' }],
    ['Bytes /s', bytes, { applied_bytes_per_second: 'applied', rpc_bytes_per_second: 'sent' }],
    ['CPU', percent, { cpu_cores: 'of a core' }],
    ['Memory', bytes, { memory_bytes: 'resident' }],
    ['Disk', bytes, { disk_free_bytes: 'free' }],
  ];

  const range = $derived(RANGES.has(param('range')) ? param('range') : '5m');
  const resource = new Resource(() => Promise.all([history(RANGES.get(range) ?? 0), status()]), SAMPLE_MS);
  const node = $derived(resource.data?.[1]);
</script>

<div class="row wrap">
  <h2>Metrics of node {node?.node}</h2>
  <span class="muted grow">
    {#if node?.leader && !node.runs_sessions}It relays its clients. The console of node {node.leader} has their statements.{/if}
  </span>
  <div class="segments" role="group" aria-label="Time range">
    {#each RANGES.keys() as it (it)}<button aria-pressed={it === range} onclick={() => setParams({ range: it })}>
        {it}
      </button>{/each}
  </div>
</div>
<Loaded {resource}>
  {#snippet children([history])}
    <div class="cards">
      {#each CHARTS as [title, format, series] (`${title} ${range}`)}<Chart
          {title}
          {history}
          {series}
          {format}
        />{/each}
    </div>
  {/snippet}
</Loaded>
