<!-- Regions contain nodes, and nodes contain replicas. The URL's parameter `id` selects a range. -->
<script lang="ts">
  import Flame from '@lucide/svelte/icons/flame';
  import TriangleAlert from '@lucide/svelte/icons/triangle-alert';
  import { numbers } from '../../api/catalog';
  import type { Node } from '../../api/node';
  import { param, setParams } from '../../state/route.svelte';
  import Badge from '../../ui/Badge.svelte';
  import { amount, bytes, integer, plural } from '../../ui/format';
  import { MIN_HOT_COMMITS, type Range } from './load';

  let { nodes, ranges, hot }: { nodes: Node[]; ranges: Range[]; hot: Set<Range> } = $props();

  const MAX_TILES = 120;
  const tier = (node: Node, name: string): string =>
    new RegExp(`(?:^|,)${name}=([^,]*)`).exec(node.locality ?? '')?.[1] ?? '';
  const isUnwell = ({ state }: Range): boolean => !!state?.startsWith('un');

  const regions = $derived(Map.groupBy(nodes, (node) => tier(node, 'region')));
  const replicas = $derived(
    Map.groupBy(
      ranges.flatMap((range) => numbers(`${range.voters} ${range.learners}`).map((node) => ({ node, range }))),
      ({ node }) => node,
    ),
  );

  /** If they do not all fit, those that need attention come first. */
  function tiles(all: Range[]): Range[] {
    const urgency = (range: Range): number => Number(hot.has(range) || isUnwell(range));
    return all.length > MAX_TILES ? all.toSorted((a, b) => urgency(b) - urgency(a)).slice(0, MAX_TILES) : all;
  }
</script>

{#snippet tile(range: Range, node: string)}
  {const role = $derived(range.leader === node ? 'leader' : numbers(range.voters).includes(node) ? 'voter' : 'learner')}
  {const name = $derived(
    [`Range ${range.id}`, role, hot.has(range) && 'hot', isUnwell(range) && range.state].filter(Boolean).join(', '),
  )}
  <button
    class={['tile', role, { hot: hot.has(range) }]}
    aria-label={name}
    aria-pressed={range.id === param('id')}
    title={[name, `${bytes(range.bytes)}, ${amount(range.commits)} commits /s`, range.tables?.slice(0, 200)].join('\n')}
    onclick={() => setParams({ id: range.id === param('id') ? undefined : String(range.id) })}
  >
    {#if hot.has(range)}<Flame size={12} />{/if}{#if isUnwell(range)}<TriangleAlert size={12} />{/if}{range.id}
  </button>
{/snippet}

<div class="columns padded">
  {#each regions as [region, members] (region)}
    <div class="region stack padded" role="group" aria-label="Region {region || 'not set'}">
      <h3 class="clip">{region || 'No region'}</h3>
      <div class="columns">
        {#each members as node (node.id)}
          {const own = $derived(replicas.get(node.id)?.map(({ range }) => range) ?? [])}
          <div class="card stack padded" role="group" aria-label="Node {node.id}">
            <div class="row">
              <strong>Node {node.id}</strong><span class="grow clip muted">{tier(node, 'zone')}</span>
              {#if node.live === 'f'}<Badge tone="bad" text="down" />{:else if node.state !== 'active'}<Badge
                  tone="warning"
                  text={node.state}
                />{/if}
              <span class="muted">
                {plural(own.length, 'replica')}, {bytes(own.reduce((sum, it) => sum + Number(it.bytes), 0))}
              </span>
            </div>
            <div class="row wrap">
              {#each tiles(own) as range (range.id)}{@render tile(range, node.id)}{/each}
              {#if own.length > MAX_TILES}<span class="muted">and {integer(own.length - MAX_TILES)} more</span>{/if}
            </div>
          </div>
        {/each}
      </div>
    </div>
  {/each}
</div>
<div class="footer">
  <span class="tile leader">leader</span><span class="tile">voter</span><span class="tile learner">learner</span>
  <span class="tile hot"><Flame size={12} />hot</span> at least {MIN_HOT_COMMITS} commits a second, and twice the mean of
  the other ranges
</div>

<style>
  .columns {
    display: grid;
    grid-template-columns: repeat(auto-fit, minmax(min(300px, 100%), 1fr));
    gap: 12px;
  }
  .region {
    border-radius: var(--radius);
    background: var(--panel);
  }
  .card {
    background: var(--ground);
  }
  .tile {
    --tone: var(--accent);
    display: inline-flex;
    align-items: center;
    gap: 2px;
    min-width: 32px;
    height: 26px;
    padding: 0 6px;
    border: 1px solid var(--tone);
    border-radius: var(--radius);
    color: var(--tone);
    font-size: 12px;
  }
  .hot {
    --tone: var(--bad);
  }
  .leader,
  .leader:hover:enabled {
    background: var(--tone);
    color: var(--ground);
  }
  .learner {
    border-style: dashed;
  }
  [aria-pressed='true'] {
    outline: 2px solid var(--text);
    outline-offset: 1px;
  }
</style>
