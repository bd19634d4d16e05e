<!-- Ctrl-K: finds screens and tables. -->
<script lang="ts">
  import { label, relations } from '../api/catalog';
  import { Resource } from '../state/resource.svelte';
  import { href } from '../state/route.svelte';
  import Dialog from '../ui/Dialog.svelte';
  import { SCREENS } from './screens';

  let { onclose }: { onclose: () => void } = $props();

  const MAX_RESULTS = 12;
  const tables = new Resource(relations);
  let text = $state('');
  let cursor = $state(0);

  const found = $derived(
    [
      ...SCREENS.map(({ title }) => ({ name: title, kind: 'Screen', target: href(title.toLowerCase()) })),
      ...(tables.data ?? []).map((it) => ({ name: label(it), kind: 'Table', target: href('data', { table: it.oid }) })),
    ]
      .filter(({ name }) => name.toLowerCase().includes(text.toLowerCase()))
      .slice(0, MAX_RESULTS),
  );

  function onkeydown(event: KeyboardEvent): void {
    if (!found.length) return;
    if (event.key === 'ArrowDown') cursor = (cursor + 1) % found.length;
    else if (event.key === 'ArrowUp') cursor = (cursor + found.length - 1) % found.length;
    else if (event.key === 'Enter') {
      location.hash = found[cursor].target;
      onclose();
    } else return;
    event.preventDefault();
  }
</script>

<Dialog title="Search" {onclose}>
  <input
    aria-label="Screen or table"
    placeholder="Screen or table"
    bind:value={text}
    oninput={() => (cursor = 0)}
    {onkeydown}
  />
  <div>
    {#each found as it, at (it.target)}
      <a class="row" href={it.target} aria-current={at === cursor} onclick={onclose}>
        <span class="grow clip">{it.name}</span><span class="muted">{it.kind}</span>
      </a>
    {:else}<p class="empty">Nothing has this name.</p>{/each}
  </div>
</Dialog>

<style>
  a {
    padding: 6px 10px;
    border-radius: var(--radius);
    color: inherit;
    text-decoration: none;
  }
  a:hover,
  a[aria-current='true'] {
    background: var(--selected);
  }
</style>
