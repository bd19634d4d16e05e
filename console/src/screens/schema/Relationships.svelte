<!-- The diagram of tables and foreign keys, with the details of one table. -->
<script lang="ts">
  import Download from '@lucide/svelte/icons/download';
  import ZoomIn from '@lucide/svelte/icons/zoom-in';
  import ZoomOut from '@lucide/svelte/icons/zoom-out';
  import { label } from '../../api/catalog';
  import { openForm } from '../../state/action.svelte';
  import { Resource } from '../../state/resource.svelte';
  import { param, setParams } from '../../state/route.svelte';
  import { integer, plural } from '../../ui/format';
  import Loaded from '../../ui/Loaded.svelte';
  import Search, { matches } from '../../ui/Search.svelte';
  import Details from './Details.svelte';
  import Diagram from './Diagram.svelte';
  import NewTable from './forms/NewTable.svelte';
  import { layOut, loadModel, type Layout } from './layout';

  /** More are unreadable, and slow to lay out. */
  const MAX_TABLES = 40;
  const resource = new Resource(loadModel);
  let diagram = $state<Diagram>();

  const selected = $derived(resource.data?.tables.find(({ oid }) => oid === param('table')));
  const tables = $derived.by(() => {
    const { tables = [], keys = [] } = resource.data ?? {};
    const center = param('around');
    const near = new Set([
      center,
      ...keys.flatMap((key) => (key.relation === center || key.target === center ? [key.relation, key.target] : [])),
    ]);
    return tables.filter((it) => matches(label(it)) && (!center || near.has(it.oid)));
  });
  let layout = $state.raw<Layout>();
  // Placing and drawing are a task each.
  $effect(() => {
    const [model, shown] = [resource.data, tables.slice(0, MAX_TABLES)];
    let timer = setTimeout(() => {
      const placed = model && layOut(model, shown);
      timer = setTimeout(() => (layout = placed));
    });
    return () => clearTimeout(timer);
  });
</script>

<div class="workspace">
  <div class="pane">
    <div class="toolbar">
      <Search label="Find tables" />
      <span class="muted">
        {tables.length > MAX_TABLES
          ? `${MAX_TABLES} of ${integer(tables.length)} tables`
          : plural(tables.length, 'table')}
      </span>
      {#if param('around')}<button onclick={() => setParams({ around: undefined })}>Show all</button>{/if}
      <span class="grow"></span>
      <button class="quiet" aria-label="Zoom out" onclick={() => diagram?.zoom(0.8)}><ZoomOut size={16} /></button>
      <button class="quiet" aria-label="Zoom in" onclick={() => diagram?.zoom(1.25)}><ZoomIn size={16} /></button>
      <button class="quiet" onclick={() => diagram?.fit()}>Fit</button>
      <button class="quiet" onclick={() => diagram?.save()}><Download size={14} />SVG</button>
      <button onclick={() => openForm(NewTable, {})}>New table</button>
    </div>
    <Loaded {resource}>
      {#if layout?.boxes.length}
        <Diagram bind:this={diagram} {layout} selected={param('table')} onselect={(table) => setParams({ table })} />
      {:else if layout}
        <p class="empty">No table was found.</p>
      {:else}
        <div aria-busy="true"></div>
      {/if}
    </Loaded>
  </div>
  {#if selected}{#key selected.oid}<Details relation={selected} />{/key}{/if}
</div>
