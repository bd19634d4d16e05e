<script lang="ts">
  import { currentDatabase } from '../../state/route.svelte';
  import Dialog from '../../ui/Dialog.svelte';
  import { ago, milliseconds } from '../../ui/format';
  import Table from '../../ui/Table.svelte';
  import { clear, runs, type Run } from './history';

  let { onopen, onclose }: { onopen: (sql: string) => void; onclose: () => void } = $props();

  const database = currentDatabase();
  let all = $state.raw(runs(database));
  let search = $state('');
</script>

{#snippet actions({ sql }: Run)}<button class="small" onclick={() => onopen(sql)}>Open</button>{/snippet}

<Dialog title="History" wide {onclose}>
  <div class="row">
    <input class="grow" type="search" aria-label="Find statements" placeholder="Find statements" bind:value={search} />
    <button disabled={!all.length} onclick={() => (clear(database), (all = []))}>Clear history</button>
  </div>
  <Table
    rows={all.filter(({ sql }) => sql.toLowerCase().includes(search.toLowerCase()))}
    empty="No statement was found."
    columns={[
      { label: 'Statement', key: 'sql', mono: true, wide: true },
      { label: 'Outcome', key: 'outcome' },
      { label: 'Duration', key: 'milliseconds', format: milliseconds },
      { label: 'Last run', key: 'time', format: (time) => ago((Date.now() - Number(time)) / 1000) },
      { label: 'Actions', cell: actions },
    ]}
  />
  <p class="muted">
    This browser keeps the history. It leaves out statements that mention a password or another secret.
  </p>
</Dialog>
