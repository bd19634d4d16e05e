<!-- A file that is dropped anywhere on the page opens the import. -->
<script lang="ts">
  import { openForm } from '../state/action.svelte';

  let isOver = $state(false);

  /** Keeps the browser from opening the file. While a dialog is open, the file is left to that dialog. */
  function accepts(event: DragEvent): boolean {
    if (!event.dataTransfer?.types.includes('Files')) return false;
    event.preventDefault();
    return !document.querySelector('dialog');
  }

  async function ondrop(event: DragEvent): Promise<void> {
    isOver = false;
    const files = [...(event.dataTransfer?.files ?? [])];
    if (accepts(event)) openForm((await import('../screens/import/Import.svelte')).default, { files });
  }
</script>

<svelte:window ondragover={(event) => (isOver = accepts(event))} {ondrop} />

{#if isOver}<div role="status" ondragleave={() => (isOver = false)}>Drop the file to import it</div>{/if}

<style>
  div {
    position: fixed;
    z-index: 9;
    inset: 0;
    display: grid;
    place-items: center;
    outline: 2px dashed var(--accent);
    outline-offset: -16px;
    background: color-mix(in srgb, var(--selected) 92%, transparent);
    color: var(--accent);
    font-size: 20px;
  }
</style>
