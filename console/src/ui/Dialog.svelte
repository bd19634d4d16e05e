<script lang="ts">
  import X from '@lucide/svelte/icons/x';
  import type { Snippet } from 'svelte';

  let { title, wide, onclose, children }: { title: string; wide?: boolean; onclose: () => void; children: Snippet } =
    $props();

  function show(dialog: HTMLDialogElement): () => void {
    const opener = document.activeElement;
    dialog.showModal();
    dialog.querySelector<HTMLElement>('input:enabled:not([type=checkbox]), textarea:enabled')?.focus();
    return () => queueMicrotask(() => opener instanceof HTMLElement && opener.focus({ preventScroll: true }));
  }
</script>

<dialog class={{ wide }} {@attach show} {onclose} aria-label={title}>
  <div class="stack">
    <div class="row">
      <h2 class="grow clip">{title}</h2>
      <button class="quiet" aria-label="Close" onclick={onclose}><X size={16} /></button>
    </div>
    {@render children()}
  </div>
</dialog>

<style>
  dialog {
    width: 640px;
    max-height: 84vh;
    margin-top: 8vh;
    padding: 16px;
    scroll-padding-bottom: 100px;
    border: 1px solid var(--border);
    border-radius: var(--radius);
    background: var(--ground);
    color: var(--text);
    box-shadow: 0 16px 48px #0004;
  }
  .wide {
    width: 920px;
  }
  dialog::backdrop {
    background: #0007;
  }
  h2 {
    font-size: 16px;
  }
</style>
