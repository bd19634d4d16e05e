<script lang="ts">
  import Plus from '@lucide/svelte/icons/plus';
  import X from '@lucide/svelte/icons/x';
  import { split } from '../../sql/split';
  import { currentDatabase } from '../../state/route.svelte';
  import QueryTab from './QueryTab.svelte';
  import Runs from './Runs.svelte';
  import Saved from './Saved.svelte';
  import { workspaceOf, type Tab } from './tabs.svelte';

  const workspace = workspaceOf(currentDatabase());
  const active = $derived(workspace.tabs[workspace.active]);
  let dialog = $state<'history' | 'saved'>();

  function open(sql: string): void {
    workspace.add(sql);
    dialog = undefined;
  }

  const title = (tab: Tab): string => split(tab.text.slice(0, 1000))[0]?.text.replace(/\s+/g, ' ') ?? 'New query';

  $effect(() => workspace.save());
</script>

<div class="workspace">
  <div class="pane">
    <div class="tabs">
      {#each workspace.tabs as tab, at (tab)}
        <div class={['tab', { active: tab === active }]}>
          <button class="quiet" aria-pressed={tab === active} onclick={() => (workspace.active = at)}>
            {#if tab.transaction === 'open' || tab.transaction === 'failed'}<span
                class="warning"
                title="Open transaction"
              >
                ●
              </span>{/if}
            <span class="clip">{title(tab)}</span>
          </button>
          <button class="quiet" aria-label="Close tab {at + 1}" onclick={() => workspace.close(tab)}>
            <X size={12} />
          </button>
        </div>
      {/each}
      <button class="quiet" aria-label="New tab" onclick={() => workspace.add()}><Plus size={16} /></button>
      <span class="grow"></span>
      <button class="quiet" onclick={() => (dialog = 'history')}>History</button>
      <button class="quiet" onclick={() => (dialog = 'saved')}>Saved queries</button>
    </div>
    {#if workspace.isUnstored}<p class="note warning" role="status">
        The browser has no room for the text of a tab, so it is lost when you leave this page.
      </p>{/if}
    {#key active}<QueryTab tab={active} />{/key}
  </div>
</div>

{#if dialog === 'history'}<Runs onopen={open} onclose={() => (dialog = undefined)} />{/if}
{#if dialog === 'saved'}<Saved text={active.text} onopen={open} onclose={() => (dialog = undefined)} />{/if}

<style>
  .tabs {
    display: flex;
    flex: none;
    align-items: center;
    overflow-x: auto;
    background: var(--panel);
    box-shadow: inset 0 -1px var(--border);
  }
  .tabs > button {
    margin-left: 4px;
  }
  .tab {
    display: flex;
    padding: 4px 4px 4px 8px;
    border-right: 1px solid var(--border);
  }
  .tab button {
    max-width: 200px;
  }
  .active {
    background: var(--ground);
    box-shadow: inset 0 2px var(--accent);
  }
  .active button:first-child {
    color: var(--text);
  }
</style>
