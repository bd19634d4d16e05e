<!-- Downloads all rows of a view as CSV. One statement reads them, so they are of one snapshot. -->
<script lang="ts">
  import { onMount } from 'svelte';
  import { label, MARK } from '../../api/catalog';
  import type { Diagnostic } from '../../api/http';
  import { Session } from '../../api/session';
  import { download, toCsv, toCsvLines } from '../../sql/values';
  import { currentDatabase } from '../../state/route.svelte';
  import Dialog from '../../ui/Dialog.svelte';
  import ErrorBox from '../../ui/ErrorBox.svelte';
  import { bytes, plural } from '../../ui/format';
  import { selectView, type Table, type View } from './page';

  let { table, view, onclose }: { table: Table; view: View; onclose: () => void } = $props();

  const SETUP = `SELECT ${MARK} pg_catalog.set_config('default_transaction_read_only', 'on', false)`;
  const read = $state({ rows: 0, bytes: 0 });
  let error = $state<Diagnostic>();

  onMount(() => {
    const session = new Session(currentDatabase(), SETUP);
    // The browser keeps blobs outside the page's memory.
    const parts: Blob[] = [];
    let isCancelled = false;
    const finished = session.run(selectView(table, { ...view, after: undefined }), (columns, rows) => {
      const part = new Blob([(parts.length ? toCsvLines : toCsv)(columns, rows)]);
      parts.push(part);
      read.rows += rows.length;
      read.bytes += part.size;
    });
    void finished.then((result) => {
      error = result.error;
      if (error || isCancelled) return;
      download(`${table.name}.csv`, new Blob(parts));
      onclose();
    });
    return () => {
      isCancelled = true;
      session.close();
    };
  });
</script>

<Dialog title="Export of {label(table)}" {onclose}>
  {#if error}<ErrorBox {error} />{/if}
  <div class="row">
    <span class="grow muted">
      {error ? 'No file was saved.' : `${plural(read.rows, 'row')} read, ${bytes(read.bytes)}`}
    </span>
    {#if !error}<button onclick={onclose}>Cancel</button>{/if}
  </div>
</Dialog>
