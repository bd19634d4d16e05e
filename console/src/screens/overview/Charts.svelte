<!-- The metrics of the cluster; without a login or a leader, those of this node. -->
<script lang="ts">
  import { clusterMetrics, load, marks, type Mark, type Series } from '../../api/history';
  import { history, status } from '../../api/node';
  import { login } from '../../state/login.svelte';
  import { rangeName, rangeSeconds, refreshInterval } from '../../state/range';
  import { Resource } from '../../state/resource.svelte';
  import Chart from '../../ui/Chart.svelte';
  import { amount, bytes, percent, seconds, type Measure } from '../../ui/format';
  import Loaded from '../../ui/Loaded.svelte';
  import RangePicker from '../../ui/RangePicker.svelte';
  import Warnings from '../../ui/Warnings.svelte';

  const CHARTS: [string, (value: Measure) => string, Record<string, string>][] = [
    ['Throughput /s', amount, { statements_per_second: 'statements', commits_per_second: 'commits' }],
    ['Statement latency', seconds, { statement_p50_seconds: 'p50', statement_p99_seconds: 'p99' }],
    ['Commit latency', seconds, { commit_p50_seconds: 'p50', commit_p99_seconds: 'p99' }],
    ['Sessions', amount, { sessions: 'open', waiting_transactions: 'blocked' }],
    ['Errors /s', amount, { errors_per_second: 'all', conflicts_per_second: 'conflicts' }],
    ['CPU', percent, { cpu_cores: 'of a core' }],
    ['Memory', bytes, { memory_bytes: 'resident' }],
    ['Disk', bytes, { disk_free_bytes: 'least free' }],
  ];

  interface Shown {
    title: string;
    metrics: Series;
    waits?: Series;
    events: Mark[];
  }

  async function read(span: number): Promise<Shown> {
    const node = await status();
    if (!login.current || node.leader === null) {
      return { title: `Metrics of node ${node.node}`, metrics: { ...(await history(span)), warnings: [] }, events: [] };
    }
    const [metrics, waits, events] = await Promise.all([clusterMetrics(span), load(span), marks(span)]);
    return { title: 'Metrics of all nodes', metrics, waits, events };
  }

  const resource = new Resource(() => read(rangeSeconds()), refreshInterval);
</script>

<div class="row wrap">
  <h2>{resource.data?.title ?? 'Metrics'}</h2>
  <span class="muted grow">
    {#if resource.data?.events.length}Dashed lines mark DDL, new leaders and backups.{/if}
  </span>
  <RangePicker />
</div>
<Loaded {resource}>
  {#snippet children({ metrics, waits, events })}
    <Warnings of={metrics} />
    <div class="cards">
      {#key rangeName()}
        {#each CHARTS as [title, format, series], at (title)}
          {#if waits && at === 3}
            <Chart
              title="Load"
              history={waits}
              series={{ running: 'running', lock: 'lock', other: 'other wait' }}
              format={amount}
              marks={events}
            />
          {/if}
          <Chart {title} history={metrics} {series} {format} marks={events} />
        {/each}
      {/key}
    </div>
  {/snippet}
</Loaded>
