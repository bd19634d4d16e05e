<!-- The lines of a file that are not loaded. `lines` may have only the first of them. -->
<script lang="ts">
  import type { Preview } from '../../api/files';
  import { plural } from '../../ui/format';
  import Table from '../../ui/Table.svelte';

  let { verb, count, lines }: { verb: string; count: number; lines: Preview['skipped'] } = $props();
</script>

{#if count}
  <details open={count <= 3}>
    <summary class="warning">{plural(count, 'line')} {verb}</summary>
    <Table
      rows={lines}
      empty=""
      columns={[
        { label: 'Line', key: 'line', format: String },
        { label: 'Reason', key: 'reason' },
        { label: 'Text', key: 'text', mono: true, wide: true },
      ]}
    />
  </details>
{/if}

<style>
  summary {
    padding: 2px 0;
    cursor: pointer;
  }
</style>
