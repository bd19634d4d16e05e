<!-- Uploads a file, previews it again whenever an option changes, and loads it. -->
<script lang="ts">
  import { onMount } from 'svelte';
  import { label, relations } from '../../api/catalog';
  import {
    load,
    preview,
    upload,
    type Imported,
    type ImportOptions,
    type Preview,
    type Progress,
  } from '../../api/files';
  import { diagnostic, type Diagnostic } from '../../api/http';
  import { reloadAll, Resource } from '../../state/resource.svelte';
  import { currentDatabase, href } from '../../state/route.svelte';
  import Blocking from '../../ui/Blocking.svelte';
  import Consequences from '../../ui/Consequences.svelte';
  import ErrorBox from '../../ui/ErrorBox.svelte';
  import { bytes, plural } from '../../ui/format';
  import { rowsOf } from '../schema/consequences';
  import Lines from './Lines.svelte';
  import Options from './Options.svelte';
  import Sample from './Sample.svelte';

  let { file, onnext, onclose }: { file: File; onnext?: () => void; onclose: () => void } = $props();

  const TYPING_PAUSE_MS = 300;
  const database = currentDatabase();
  const closing = new AbortController();
  const tables = new Resource(relations);

  let options = $state<ImportOptions>({});
  let path = $state('');
  let sent = $state(0);
  /** The last preview stays after an error, because its controls may be what corrects it. */
  let shown = $state.raw<Preview>();
  let isCurrent = $state(false);
  let error = $state.raw<Diagnostic>();
  let progress = $state.raw<Progress>();
  let result = $state.raw<Imported>();
  let typed = $state('');

  const replaced = $derived(shown?.exists && options.mode === 'replace' ? shown.options.table : undefined);
  const loaded = $derived(tables.data?.find(({ schema, name }) => schema === result?.schema && name === result.table));

  onMount(() => {
    upload(file, closing.signal, (share) => (sent = share)).then(
      (uploaded) => (path = uploaded),
      (failure) => (error = diagnostic(failure)),
    );
    return () => closing.abort();
  });

  $effect(() => {
    if (!path) return;
    const [body, outdated] = [{ database, options: $state.snapshot(options) }, new AbortController()];
    [isCurrent, error] = [false, undefined];
    setTimeout(async () => {
      try {
        [shown, isCurrent] = [await preview(path, body, outdated.signal), !outdated.signal.aborted];
      } catch (failure) {
        if (!outdated.signal.aborted) error = diagnostic(failure);
      }
    }, TYPING_PAUSE_MS);
    return () => outdated.abort();
  });

  async function run(): Promise<void> {
    [error, progress] = [undefined, { type: 'progress', phase: 'scan', fraction: 0, rows: 0 }];
    try {
      result = await load(path, { database, options }, closing.signal, (reached) => (progress = reached));
    } catch (failure) {
      error = diagnostic(failure);
    }
    progress = undefined;
    reloadAll();
  }
</script>

{#if result}
  <p role="status">
    Imported {plural(result.rows, 'row')} into {label({ schema: result.schema, name: result.table })}.
  </p>
  <Lines verb="rejected" count={result.rejected_count} lines={result.rejected} />
  <div class="row">
    <span class="grow"></span>
    {#if onnext}<button class="primary" onclick={onnext}>Next file</button>
    {:else if loaded}<a class="button" href={href('data', { table: loaded.oid })} onclick={onclose}>Open table</a>{/if}
  </div>
{:else}
  <fieldset class="stack" disabled={!!progress}>
    <Options bind:options preview={shown} tables={tables.data} wanted={error?.option} />
    {#if shown}
      <Sample preview={shown} bind:options />
      <Lines verb="skipped" count={shown.skipped_count} lines={shown.skipped} />
      {#each shown.notes as note, at (at)}<p class="muted">{note}</p>{/each}
      {#if isCurrent || !error}
        <pre>{shown.sql}</pre>
      {/if}
    {/if}
  </fieldset>
  <div class="stack pinned">
    {#if shown && !error}
      <Blocking level={shown.blocks_writers ? 'everything' : shown.exists ? 'rows' : 'nothing'} />
    {/if}
    {#if replaced && shown}{#key shown}<Consequences
          of={rowsOf({ schema: shown.options.schema ?? 'public', name: replaced })}
        />{/key}{/if}
    {#if progress}<p class="muted">
        Closing this dialog stops the import and loads nothing, unless it is already committing.
      </p>{/if}
    {#if replaced}<label class="stack">
        <span>Its rows are deleted first. Type <code>{replaced}</code> to confirm.</span><input bind:value={typed} />
      </label>{/if}
    {#if error}<ErrorBox {error} />{/if}
    <div class="row">
      {#if progress}
        <label class="row grow muted">
          <progress value={progress.fraction}></progress>{plural(progress.rows, 'row')}
          {progress.phase === 'scan' ? 'checked' : 'loaded'}
        </label>
      {:else if error || isCurrent}<span class="grow muted clip">Database {database}</span>
      {:else if path}<label class="row grow muted"><progress></progress>Reading the file</label>
      {:else}<label class="row grow muted"><progress value={sent}></progress>Sending {bytes(file.size)}</label>{/if}
      <button onclick={onclose}>Cancel</button>
      {#if onnext}<button disabled={!!progress} onclick={onnext}>Skip this file</button>{/if}
      <button class="primary" disabled={!isCurrent || !!progress || (!!replaced && typed !== replaced)} onclick={run}>
        Import {isCurrent && shown ? plural(shown.rows, 'row') : ''}
      </button>
    </div>
  </div>
{/if}
