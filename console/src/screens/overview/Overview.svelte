<script lang="ts">
  import CircleCheck from '@lucide/svelte/icons/circle-check';
  import TriangleAlert from '@lucide/svelte/icons/triangle-alert';
  import { status } from '../../api/node';
  import { POLL_MS, Resource } from '../../state/resource.svelte';
  import { href } from '../../state/route.svelte';
  import Badge from '../../ui/Badge.svelte';
  import { plural } from '../../ui/format';
  import Loaded from '../../ui/Loaded.svelte';
  import Charts from './Charts.svelte';
  import { health } from './checks';

  const node = new Resource(status, POLL_MS);
  const leader = $derived(node.data?.leader);
  const resource = new Resource(async () => health(leader === undefined ? (await status()).leader : leader), POLL_MS);
</script>

<div class="page">
  <section class="card" aria-label="Health">
    <Loaded {resource}>
      {#snippet children({ state, problems })}
        <div class="state row">
          {#if resource.isStale}<TriangleAlert size={24} color="var(--muted)" />
          {:else if problems.length}<TriangleAlert size={24} color="var(--{problems[0].tone})" />
          {:else}<CircleCheck size={24} color="var(--good)" />{/if}
          <div>
            <h2>{state}</h2>
            <p class="muted">{problems.length ? `${plural(problems.length, 'problem')} found.` : 'All checks pass.'}</p>
          </div>
        </div>
        {#each problems as { tone, summary, action, screen } (summary)}
          <div class="problem row">
            <Badge {tone} text={tone === 'bad' ? 'critical' : 'warning'} />
            <p class="grow">{summary} <span class="muted">{action}</span></p>
            {#if screen}<a class="button small" href={href(screen)}>Open {screen}</a>{/if}
          </div>
        {/each}
      {/snippet}
    </Loaded>
  </section>
  <Charts />
</div>

<style>
  section {
    overflow: hidden;
  }
  .state {
    gap: 12px;
    padding: 12px 16px;
  }
  h2 {
    font-size: 16px;
    line-height: 24px;
  }
  .problem {
    padding: 8px 16px;
    border-top: 1px solid var(--border);
  }
</style>
