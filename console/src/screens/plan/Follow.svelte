<!-- The way of the followed rows through a query. -->
<script lang="ts">
  import Badge from '../../ui/Badge.svelte';
  import { plural } from '../../ui/format';
  import Panel from '../../ui/Panel.svelte';
  import Table from '../../ui/Table.svelte';
  import type { FollowStep } from './steps';

  let { steps }: { steps: FollowStep[] } = $props();

  const last = $derived(steps[steps.length - 1]);
  const verdict = $derived.by(() => {
    if (last.Rows === null) return 'It reaches the LIMIT, which cannot be followed behind DISTINCT.';
    if (last.Rows > 0) return 'It reaches the result.';
    return steps.length === 1 ? 'No row meets the predicate.' : 'The last step drops it.';
  });
</script>

{#snippet step(it: FollowStep)}<strong>{it.Step}</strong> {it.Aliases.join(', ')}{/snippet}
{#snippet left({ Rows }: FollowStep)}
  {#if Rows === 0}<Badge tone="bad" text="none" />{:else if Rows !== null}<Badge
      tone="good"
      text={plural(Rows, 'row')}
    />{/if}
{/snippet}

<Panel title="Followed row" about={verdict}>
  <Table
    rows={steps}
    empty=""
    columns={[
      { label: 'Step', cell: step },
      { label: 'Condition', key: 'Condition', mono: true, wide: true },
      { label: 'Left', cell: left },
    ]}
  />
</Panel>
