<script lang="ts">
  import { metrics, type Metric } from '../../api/node';
  import { POLL_MS, Resource } from '../../state/resource.svelte';
  import { amount, bytes, integer, seconds } from '../../ui/format';
  import Loaded from '../../ui/Loaded.svelte';
  import Panel from '../../ui/Panel.svelte';
  import Search, { matches } from '../../ui/Search.svelte';
  import Table from '../../ui/Table.svelte';

  const samples = new Resource(metrics, POLL_MS);

  function formatMetric(name: string, value: string): string {
    if (name.includes('_bytes')) return bytes(value);
    // The safe point is a timestamp, not a duration.
    if (name.includes('safe_point')) return value;
    if (/_seconds(_total|_sum)?(\{|$)/.test(name)) return seconds(value);
    return /^-?\d+$/.test(value) ? integer(value) : amount(value);
  }
</script>

{#snippet measure({ name, value }: Metric)}
  <span title={value}>{formatMetric(name, value)}</span>
{/snippet}

<Panel title="Metrics of this node">
  {#snippet tools()}<Search label="Find metrics" />{/snippet}
  <Loaded resource={samples}>
    {#snippet children(all)}
      <Table
        rows={all.filter(({ name, help }) => matches(name, help)).toSorted((a, b) => a.name.localeCompare(b.name))}
        empty="No metric was found."
        columns={[
          { label: 'Metric', key: 'name', mono: true },
          { label: 'Value', key: 'value', format: amount, cell: measure },
          { label: 'Meaning', key: 'help', wide: true },
        ]}
      />
    {/snippet}
  </Loaded>
</Panel>
