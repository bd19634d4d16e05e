<!-- Downloads the whole result of a query. One statement reads it, so it is of one snapshot. -->
<script lang="ts">
  import { onDestroy } from 'svelte';
  import { exportQuery, type ExportRequest } from '../api/files';
  import { diagnostic, type Diagnostic } from '../api/http';
  import type { Value } from '../api/session';
  import { Check, Field } from '../form';
  import { download } from '../sql/values';
  import { pending } from '../state/action.svelte';
  import { currentDatabase } from '../state/route.svelte';
  import Dialog from './Dialog.svelte';
  import ErrorBox from './ErrorBox.svelte';
  import { bytes } from './format';

  let { name, sql, params, note }: { name: string; sql: string; params?: Value[]; note?: string } = $props();

  const database = currentDatabase();
  const closing = new AbortController();
  onDestroy(() => closing.abort());
  const onclose = (): void => (pending.form = undefined);

  let format = $state<ExportRequest['format']>('csv');
  let guards = $state(true);
  let received = $state<number>();
  let error = $state<Diagnostic>();

  async function run(): Promise<void> {
    [received, error] = [0, undefined];
    try {
      const body = { database, sql, params, format, formula_guard: guards };
      download(
        `${name}.${format}`,
        await exportQuery(body, closing.signal, (count) => (received = (received ?? 0) + count)),
      );
      onclose();
    } catch (failure) {
      [received, error] = [undefined, diagnostic(failure)];
    }
  }
</script>

<Dialog title="Export all rows" {onclose}>
  <fieldset class="fields" disabled={received !== undefined}>
    <Field
      label="Format"
      choices={[
        ['csv', 'CSV'],
        ['jsonl', 'JSON Lines'],
        ['parquet', 'Parquet'],
      ]}
      bind:value={format}
    />
    {#if format === 'csv'}<Check
        label="Put an apostrophe before text that a spreadsheet would run as a formula"
        whole
        bind:checked={guards}
      />{/if}
  </fieldset>
  <pre>{sql}</pre>
  {#if note}<p class="muted">{note}</p>{/if}
  <div class="stack pinned">
    {#if error}<ErrorBox {error} />{/if}
    <div class="row">
      <span class="grow muted">
        {#if error}No file was saved.{:else if received !== undefined}{bytes(received)} received{/if}
      </span>
      <button onclick={onclose}>Cancel</button>
      <button class="primary" disabled={received !== undefined} onclick={run}>Download</button>
    </div>
  </div>
</Dialog>
