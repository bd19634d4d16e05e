<script lang="ts">
  import CircleCheck from '@lucide/svelte/icons/circle-check';
  import CircleQuestionMark from '@lucide/svelte/icons/circle-question-mark';
  import TriangleAlert from '@lucide/svelte/icons/triangle-alert';
  import { status } from '../../api/node';
  import { POLL_MS, Resource } from '../../state/resource.svelte';
  import { href } from '../../state/route.svelte';
  import Badge from '../../ui/Badge.svelte';
  import { plural } from '../../ui/format';
  import Loaded from '../../ui/Loaded.svelte';
  import Charts from './Charts.svelte';
  import { health, type Item } from './checks';

  const SHOWN_FINDINGS = 3;
  const TONES = { problem: 'bad', warning: 'warning', unknown: 'muted' } as const;

  const node = new Resource(status, POLL_MS);
  const leader = $derived(node.data?.leader);
  const resource = new Resource(async () => health(leader === undefined ? (await status()).leader : leader), POLL_MS);

  function verdict(items: Item[]): string {
    const count = (status: Item['status']): number => items.filter((item) => item.status === status).length;
    const found = (['problem', 'warning'] as const).filter(count).map((status) => plural(count(status), status));
    const sentences = [
      ...(found.length ? [`${found.join(' and ')} found.`] : []),
      ...(count('unknown') || resource.isStale ? ['Not all checks could run.'] : []),
    ];
    return sentences.join(' ') || 'All checks pass.';
  }
</script>

<div class="page">
  <section class="card" aria-label="Health">
    <Loaded {resource}>
      {#snippet children({ state, items })}
        <div class="state row">
          {#if resource.isStale || items[0]?.status === 'unknown'}<CircleQuestionMark size={24} color="var(--muted)" />
          {:else if items.length}<TriangleAlert size={24} color="var(--{TONES[items[0].status]})" />
          {:else}<CircleCheck size={24} color="var(--good)" />{/if}
          <div>
            <h2>{state}</h2>
            <p class="muted">{verdict(items)}</p>
          </div>
        </div>
        <ul>
          {#each items as { status, check, findings, advice, screen, database }, at (at)}
            <li class="row wrap">
              <Badge tone={TONES[status]} text={status} />
              <div class="grow">
                {#each findings.slice(0, SHOWN_FINDINGS) as finding, at (at)}<p>{finding}</p>{/each}
                {#if findings.length > SHOWN_FINDINGS}<p>And {findings.length - SHOWN_FINDINGS} more.</p>{/if}
                <p class="muted">
                  {#each advice.split('`') as part, at (at)}{#if at % 2}<code>{part}</code>{:else}{part}{/if}{/each}
                  {#if check}(<code>{check}</code>){/if}
                </p>
              </div>
              {#if screen}<a class="button small" href={href(screen, database ? { db: database } : {})}>
                  Open {screen}
                </a>{/if}
            </li>
          {/each}
        </ul>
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
  ul {
    margin: 0;
    padding: 0;
  }
  li {
    padding: 8px 16px;
    border-top: 1px solid var(--border);
  }
  .grow {
    flex-basis: 240px;
    overflow-wrap: anywhere;
  }
</style>
