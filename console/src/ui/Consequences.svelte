<!-- Counts and shows what a change destroys, without making the change. -->
<script lang="ts">
  import { onMount } from 'svelte';
  import { MARK } from '../api/catalog';
  import { diagnostic } from '../api/http';
  import { Session } from '../api/session';
  import type { Consequences } from '../state/action.svelte';
  import { currentDatabase } from '../state/route.svelte';

  let { of, isCounting = $bindable() }: { of: Consequences; isCounting?: boolean } = $props();

  const TYPING_PAUSE_MS = 300;
  /** Without row security, a table's policies make the count fail. They would hide rows, and run their owner's functions. */
  const SETUP = `SELECT ${MARK} pg_catalog.set_config('default_transaction_read_only', 'on', false),
    pg_catalog.set_config('row_security', 'off', false), pg_catalog.set_config('statement_timeout', '10s', false)`;

  let lines = $state.raw<string[]>();

  onMount(() => {
    const session = new Session(currentDatabase(), SETUP);
    let isCurrent = true;
    isCounting = true;
    const timer = setTimeout(async () => {
      const found = await of(session).catch((error) => [
        `What this destroys is not known: ${diagnostic(error).message}`,
      ]);
      session.close();
      if (isCurrent) [lines, isCounting] = [found, false];
    }, TYPING_PAUSE_MS);
    return () => {
      isCurrent = isCounting = false;
      clearTimeout(timer);
      session.close();
    };
  });
</script>

{#if !lines}<p class="muted" aria-busy="true">Counting what this destroys…</p>
{:else if lines.length}
  <!-- svelte-ignore a11y_no_noninteractive_tabindex (The keyboard must be able to scroll it.) -->
  <ul aria-label="Consequences" tabindex="0">
    {#each lines as line, at (at)}<li>{line}</li>{/each}
  </ul>
{/if}

<style>
  ul {
    max-height: 24vh;
    margin: 0;
    padding: 8px 12px 8px 28px;
    overflow-y: auto;
    border-radius: var(--radius);
    background: color-mix(in srgb, var(--warning) 10%, var(--ground));
    overflow-wrap: anywhere;
  }
</style>
