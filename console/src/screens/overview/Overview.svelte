<script lang="ts">
  import CircleCheck from '@lucide/svelte/icons/circle-check';
  import CircleQuestionMark from '@lucide/svelte/icons/circle-question-mark';
  import TriangleAlert from '@lucide/svelte/icons/triangle-alert';
  import { onDestroy } from 'svelte';
  import { status } from '../../api/node';
  import { POLL_MS, Resource } from '../../state/resource.svelte';
  import { href } from '../../state/route.svelte';
  import Badge from '../../ui/Badge.svelte';
  import { plural } from '../../ui/format';
  import Loaded from '../../ui/Loaded.svelte';
  import Charts from './Charts.svelte';
  import { health, unknown, type Finding } from './checks';
  import { stuckSagas } from './sagas';

  /** The check of sagas opens a session in each database. */
  const SAGAS_MS = 15_000;
  const TONES = { critical: 'bad', warning: 'warning', unknown: 'muted' } as const;

  const node = new Resource(status, POLL_MS);
  const leader = $derived(node.data?.leader);
  const resource = new Resource(async () => health(leader === undefined ? (await status()).leader : leader), POLL_MS);
  const leaving = new AbortController();
  onDestroy(() => leaving.abort());
  const sagas = new Resource(async () => (leader ? stuckSagas(leaving.signal) : undefined), SAGAS_MS);

  const findings = $derived.by(() => {
    const all = [
      ...(resource.data?.findings ?? []),
      ...(sagas.error ? [unknown('Sagas', sagas.error.message)] : (sagas.data ?? [])),
    ];
    return Object.keys(TONES).flatMap((severity) => all.filter((it) => it.severity === severity));
  });

  function verdict(all: Finding[]): string {
    const problems = all.filter(({ severity }) => severity !== 'unknown').length;
    if (problems) return `${plural(problems, 'problem')} found.`;
    if (all.length || resource.isStale) return 'Not all checks could run.';
    return sagas.data ? 'All checks pass.' : 'The checks are running.';
  }
</script>

<div class="page">
  <section class="card" aria-label="Health">
    <Loaded {resource}>
      {#snippet children({ state })}
        <div class="state row">
          {#if resource.isStale || (!findings.length && !sagas.data)}<CircleQuestionMark
              size={24}
              color="var(--muted)"
            />
          {:else if findings.length}<TriangleAlert size={24} color="var(--{TONES[findings[0].severity]})" />
          {:else}<CircleCheck size={24} color="var(--good)" />{/if}
          <div>
            <h2>{state}</h2>
            <p class="muted">{verdict(findings)} Disk, memory and open files are checked only on this node.</p>
          </div>
        </div>
        {#each findings as { severity, summary, action, screen, database } (summary)}
          <div class="problem row wrap">
            <Badge tone={TONES[severity]} text={severity} />
            <p class="grow">{summary} <span class="muted">{action}</span></p>
            {#if screen}<a class="button small" href={href(screen, database ? { db: database } : {})}>
                Open {screen}
              </a>{/if}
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
