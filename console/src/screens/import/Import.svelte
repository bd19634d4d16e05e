<!-- Chooses files, and imports them one after the other. -->
<script lang="ts">
  import FileUp from '@lucide/svelte/icons/file-up';
  import { pending } from '../../state/action.svelte';
  import Dialog from '../../ui/Dialog.svelte';
  import OneFile from './OneFile.svelte';

  let { files = [] }: { files?: File[] } = $props();

  let chooser = $state<HTMLInputElement>();
  const onclose = (): void => (pending.form = undefined);

  function take(data: DataTransfer | null): void {
    if (files.length || !data) return;
    // A spreadsheet also puts a picture of its cells on the clipboard.
    const text = data.getData('text/plain');
    files = text.includes('\t') || (text && !data.files.length) ? [new File([text], 'pasted.txt')] : [...data.files];
  }
</script>

<svelte:document ondrop={(event) => take(event.dataTransfer)} onpaste={(event) => take(event.clipboardData)} />

<Dialog title="Import {files[0]?.name ?? 'a file'}" wide {onclose}>
  {#if files.length}
    {#key files[0]}<OneFile
        file={files[0]}
        onnext={files.length > 1 ? () => (files = files.slice(1)) : undefined}
        {onclose}
      />{/key}
  {:else}
    <div class="zone stack">
      <FileUp size={28} color="var(--muted)" />
      <strong>Drop a file here, or paste cells from a spreadsheet</strong>
      <span class="muted">CSV, TSV, Excel (xlsx), JSON, JSON Lines or Parquet, up to 1 GiB</span>
      <button class="primary" onclick={() => chooser?.click()}>Choose a file</button>
      <input type="file" multiple hidden bind:this={chooser} onchange={() => (files = [...(chooser?.files ?? [])])} />
    </div>
  {/if}
</Dialog>

<style>
  .zone {
    align-items: center;
    padding: 56px 12px;
    border: 2px dashed var(--border);
    border-radius: var(--radius);
  }
</style>
