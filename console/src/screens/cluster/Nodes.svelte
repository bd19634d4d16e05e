<script lang="ts">
  import { nodes, status, type Node } from '../../api/node';
  import { openForm, propose } from '../../state/action.svelte';
  import { POLL_MS, Resource } from '../../state/resource.svelte';
  import Badge from '../../ui/Badge.svelte';
  import { integer, milliseconds } from '../../ui/format';
  import Loaded from '../../ui/Loaded.svelte';
  import Panel from '../../ui/Panel.svelte';
  import Decommission from './Decommission.svelte';
  import NodeCharts from './NodeCharts.svelte';

  const members = new Resource(nodes, POLL_MS);
  const own = new Resource(status);

  /** `outcome` says what becomes of the console if this node serves it. */
  function ofConsole(id: string, outcome: string): string {
    return id === String(own.data?.node) ? ` This node serves the console that you are using, which ${outcome}.` : '';
  }

  function changeState({ id, state, reason }: Node): void {
    if (state !== 'active') return propose(`Recommission node ${id}`, `SELECT pg_recommission_node(${id})`);
    const warning = reason ? ` Do not stop it yet, because ${reason}.` : '';
    const lost = ofConsole(
      id,
      `stops working. To recommission it, use the console of another node, or phantomdb node recommission ${id}`,
    );
    propose(`Drain node ${id}`, `SELECT pg_drain_node(${id})`, {
      note: `It gives up its leaders and takes no new clients until it restarts or is recommissioned.${lost}${warning}`,
    });
  }

  function decommission({ id }: Node, all: Node[]): void {
    openForm(Decommission, {
      id,
      note: ofConsole(id, 'ends with it. Follow or cancel the removal in the console of another node'),
      remaining: all.filter((it) => it.id !== id && it.state !== 'decommissioning').length,
    });
  }
</script>

<Loaded resource={members}>
  {#snippet children(all)}
    <div class="cards">
      {#each all.toSorted((a, b) => (a.locality ?? '').localeCompare(b.locality ?? '')) as node (node.id)}
        <Panel title="Node {node.id}" about={node.locality ?? ''}>
          {#snippet tools()}
            {#if node.state !== 'active'}<Badge tone="warning" text={node.state} />{/if}
            <Badge tone={node.role === 'leader' ? 'accent' : 'muted'} text={node.role} />
            {#if node.live}<Badge
                tone={node.live === 't' ? 'good' : 'bad'}
                text={node.live === 't' ? 'live' : 'down'}
              />{/if}
            {#if node.live === 't' && node.caught_up === 'f'}<Badge tone="warning" text="catching up" />{/if}
          {/snippet}
          <div class="figures padded">
            {#each [['Sessions', node.sessions], ['Ranges led', node.led_ranges], ['Lag, entries', node.lag]] as [name, value] (name)}
              <p><span class="muted">{name}</span><strong>{integer(value)}</strong></p>
            {/each}
          </div>
          <dl class="facts padded">
            {#if node.sql_address}<dt>SQL</dt>
              <dd>{node.sql_address}</dd>{/if}
            {#if node.address}<dt>RPC</dt>
              <dd>{node.address}</dd>{/if}
            {#if all.length > 1 && node.can_stop}<dt>Can stop</dt>
              <dd>{node.can_stop === 't' ? 'Yes' : `No, ${node.reason}`}</dd>{/if}
            <dt>Clock offset</dt>
            <dd>{milliseconds(node.clock_offset_ms)}</dd>
            <dt>Version</dt>
            <dd>{node.version}</dd>
          </dl>
          {#if all.length > 1}<div class="footer">
              <button class="small" onclick={() => changeState(node)}>
                {node.state === 'active' ? 'Drain' : 'Recommission'}
              </button>
              {#if node.state !== 'decommissioning'}<button class="small" onclick={() => decommission(node, all)}>
                  Decommission
                </button>{/if}
            </div>{/if}
        </Panel>
      {/each}
    </div>
    <NodeCharts ids={all.map(({ id }) => id)} />
  {/snippet}
</Loaded>

<style>
  .figures {
    display: grid;
    grid-template-columns: repeat(3, 1fr);
    border-bottom: 1px solid var(--border);
  }
  strong {
    display: block;
    font-size: 20px;
    line-height: 28px;
    font-variant-numeric: tabular-nums;
  }
</style>
