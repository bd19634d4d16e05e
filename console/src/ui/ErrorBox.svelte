<script lang="ts">
  import CircleAlert from '@lucide/svelte/icons/circle-alert';
  import type { Diagnostic } from '../api/http';

  let { error, retry }: { error: Diagnostic; retry?: () => void } = $props();

  /** An error in an imported file has its place there. */
  const place = $derived(
    error.line &&
      [`Line ${error.line}`, error.column && `column ${error.column}`, error.value && `value ${error.value}`]
        .filter(Boolean)
        .join(', '),
  );
</script>

<div class="error" role="alert">
  <span class="bad icon"><CircleAlert size={16} /></span>
  <div class="grow">
    <p><strong>{error.message}</strong> <code class="muted">{error.code}</code></p>
    {#each [place, error.detail, error.hint, error.context].filter(Boolean) as line, at (at)}<p>{line}</p>{/each}
  </div>
  {#if retry}<button class="small" onclick={retry}>Retry</button>{/if}
</div>

<style>
  .error {
    display: flex;
    gap: 8px;
    padding: 8px 12px;
    border-radius: var(--radius);
    background: color-mix(in srgb, var(--bad) 8%, var(--ground));
    overflow-wrap: anywhere;
  }
  .icon {
    display: flex;
    padding-top: 2px;
  }
  p {
    white-space: pre-line;
  }
</style>
