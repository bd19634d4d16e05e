<!-- The views of a screen. The URL's parameter `view` chooses one. -->
<script lang="ts">
  import type { Snippet } from 'svelte';
  import { currentScreen, href, param } from '../state/route.svelte';

  let { views, children }: { views: string[]; children: Snippet<[string]> } = $props();

  const chosen = $derived(views.find((it) => it.toLowerCase() === param('view')) ?? views[0]);
</script>

<div class="workspace">
  <div class="pane">
    <nav aria-label="Views">
      {#each views as it (it)}<a href={href(currentScreen(), { view: it.toLowerCase() })} aria-current={it === chosen}>
          {it}
        </a>{/each}
    </nav>
    {#key chosen}<div class="view">{@render children(chosen)}</div>{/key}
  </div>
</div>

<style>
  nav {
    display: flex;
    flex: none;
    padding: 0 12px;
    overflow-x: auto;
    box-shadow: inset 0 -1px var(--border);
  }
  a {
    padding: 9px 12px;
    color: var(--muted);
    text-decoration: none;
  }
  a:hover,
  a[aria-current='true'] {
    color: var(--text);
  }
  a[aria-current='true'] {
    box-shadow: inset 0 -2px var(--accent);
  }
  .view {
    position: relative;
    flex: 1;
    min-height: 0;
    overflow: auto;
  }
</style>
