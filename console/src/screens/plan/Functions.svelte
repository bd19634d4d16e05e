<!-- The lines of all functions that a statement has called, by their own time. -->
<script lang="ts">
  import Bar from '../../ui/Bar.svelte';
  import { integer, milliseconds } from '../../ui/format';
  import Panel from '../../ui/Panel.svelte';
  import Table from '../../ui/Table.svelte';
  import type { FunctionProfile } from './steps';

  let { functions }: { functions: FunctionProfile[] } = $props();

  const rows = $derived(
    functions
      .flatMap(({ Function: name, Lines, ...whole }) =>
        // Only a function's owner gets its lines.
        (Lines.length ? Lines : [{ ...whole, Line: null, Statement: 'whole function', Source: null }]).map((it) => ({
          name,
          line: it.Line,
          source: it.Source ?? it.Statement,
          calls: it.Calls,
          total: it['Total Time'],
          own: it['Own Time'],
        })),
      )
      .sort((a, b) => b.own - a.own),
  );
</script>

{#snippet own(row: (typeof rows)[number])}<Bar share={row.own / rows[0].own} text={milliseconds(row.own)} />{/snippet}

<Panel title="Functions" about="Own time is without the functions and triggers that a line calls">
  <Table
    {rows}
    page={15}
    empty=""
    columns={[
      { label: 'Function', key: 'name', mono: true },
      { label: 'Line', key: 'line', format: integer },
      { label: 'Source', key: 'source', mono: true, wide: true },
      { label: 'Calls', key: 'calls', format: integer },
      { label: 'Total', key: 'total', format: milliseconds },
      { label: 'Own time', key: 'own', format: milliseconds, cell: own },
    ]}
  />
</Panel>
