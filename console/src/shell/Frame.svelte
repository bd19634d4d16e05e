<!-- The sidebar and the top bar around the current screen. -->
<script lang="ts">
  import LogOut from '@lucide/svelte/icons/log-out';
  import Search from '@lucide/svelte/icons/search';
  import { onDestroy } from 'svelte';
  import { query } from '../api/catalog';
  import { diagnostic, request } from '../api/http';
  import { pending } from '../state/action.svelte';
  import { login } from '../state/login.svelte';
  import { Resource } from '../state/resource.svelte';
  import { currentDatabase, currentScreen, go, href } from '../state/route.svelte';
  import ErrorBox from '../ui/ErrorBox.svelte';
  import Confirm from './Confirm.svelte';
  import FileDrop from './FileDrop.svelte';
  import logo from './logo.svg';
  import NodeState from './NodeState.svelte';
  import Palette from './Palette.svelte';
  import { SCREENS } from './screens';

  let { user, version }: { user: string; version: string } = $props();

  const screen = $derived(SCREENS.find(({ title }) => title.toLowerCase() === currentScreen()) ?? SCREENS[0]);
  const databases = new Resource(() =>
    query<{ name: string }>(`SELECT datname AS name FROM pg_database
      WHERE datallowconn AND NOT datistemplate AND has_database_privilege(oid, 'CONNECT') ORDER BY 1`),
  );
  const names = $derived(
    new Set([currentDatabase(), login.current?.database, ...(databases.data ?? []).map(({ name }) => name)]),
  );
  let isSearching = $state(false);
  // The next login may be another person's.
  onDestroy(() => pending.clear());

  function onkeydown(event: KeyboardEvent): void {
    if (event.key !== 'k' || !(event.ctrlKey || event.metaKey)) return;
    event.preventDefault();
    isSearching = true;
  }

  async function logOut(): Promise<void> {
    await request('DELETE', 'login').then(
      () => login.end(),
      (error) => login.end(diagnostic(error)),
    );
  }
</script>

<svelte:window {onkeydown} />
<svelte:head><title>{screen.title} · PhantomDB</title></svelte:head>

<div class="frame">
  <nav aria-label="Screens">
    <div class="brand row"><img src={logo} alt="" width="22" /><strong class="wide">PhantomDB</strong></div>
    {#each SCREENS as it (it.title)}
      {#if it.group}<span class="group muted wide">{it.group}</span>{/if}
      <a
        class="item row"
        href={href(it.title.toLowerCase())}
        aria-label={it.title}
        title={it.title}
        aria-current={it === screen ? 'page' : undefined}
      >
        <it.icon size={16} /><span class="wide">{it.title}</span>
      </a>
    {/each}
    <p class="version muted wide">{version} · <a href="/licenses.txt">Licenses</a></p>
  </nav>
  <header class="row">
    <h1>{screen.title}</h1>
    <select aria-label="Database" bind:value={currentDatabase, (db) => go(currentScreen(), { db })}>
      {#each names as name (name)}<option value={name}>{name}</option>{/each}
    </select>
    <span class="grow"></span>
    <button class="search" onclick={() => (isSearching = true)}>
      <Search size={14} />Search <kbd class="wide">Ctrl K</kbd>
    </button>
    <NodeState />
    <span class="muted clip">{user}</span>
    <button class="quiet" aria-label="Log out" title="Log out" onclick={logOut}><LogOut size={16} /></button>
  </header>
  <main>
    {#key currentDatabase()}
      {#await screen.load() then { default: Content }}
        <Content />
      {:catch error}
        <div class="padded"><ErrorBox error={diagnostic(error)} retry={() => location.reload()} /></div>
      {/await}
    {/key}
  </main>
</div>

{#if isSearching}<Palette onclose={() => (isSearching = false)} />{/if}
{#if pending.action}<Confirm action={pending.action} onclose={() => (pending.action = undefined)} />{/if}
{#if pending.form}<pending.form.component {...pending.form.props} />{/if}
{#if pending.report}
  <section class="notices card stack padded" aria-label="Notices">
    <div class="row">
      <h2 class="grow">{pending.report.title}</h2>
      <button class="small" onclick={() => (pending.report = undefined)}>Dismiss</button>
    </div>
    <div role="status">
      {#each pending.report.lines as notice, at (at)}<p>{notice}</p>{/each}
    </div>
  </section>
{/if}
<FileDrop />

<style>
  .notices {
    position: fixed;
    z-index: 5;
    right: 16px;
    bottom: 48px;
    width: min(480px, 90vw);
    max-height: 50vh;
    overflow: auto;
    overflow-wrap: anywhere;
    background: var(--ground);
    box-shadow: 0 8px 24px #0003;
  }
  .frame {
    display: grid;
    grid-template: 48px minmax(0, 1fr) / 220px minmax(0, 1fr);
    height: 100dvh;
  }
  nav {
    display: flex;
    flex-direction: column;
    grid-row: span 2;
    gap: 2px;
    padding: 0 8px 12px;
    overflow-y: auto;
    border-right: 1px solid var(--border);
    background: var(--panel);
  }
  .brand {
    flex: none;
    height: 48px;
    margin-bottom: 4px;
    padding: 0 6px;
    font-size: 16px;
  }
  .group {
    padding: 16px 10px 2px;
    font-size: 12px;
  }
  .item {
    gap: 10px;
    padding: 6px 10px;
    border-radius: var(--radius);
    color: var(--text);
    text-decoration: none;
  }
  .item:hover,
  .item[aria-current] {
    background: var(--selected);
  }
  .item[aria-current] {
    color: var(--accent);
    font-weight: 600;
  }
  .version {
    margin-top: auto;
    padding: 16px 10px 0;
    font-size: 12px;
  }
  .version a {
    color: inherit;
  }
  header {
    gap: 12px;
    padding: 0 12px 0 24px;
    border-bottom: 1px solid var(--border);
  }
  h1 {
    min-width: 92px;
    font-size: 16px;
  }
  .search {
    color: var(--muted);
  }
  kbd {
    margin-left: 48px;
  }
  main {
    position: relative;
    overflow: auto;
  }
  @media (width < 1000px) {
    .frame {
      grid-template-columns: 53px minmax(0, 1fr);
    }
    .wide {
      display: none;
    }
  }
  @media (width < 640px) {
    .frame {
      grid-template: 40px auto minmax(0, 1fr) / minmax(0, 1fr);
    }
    nav {
      flex-direction: row;
      grid-row: auto;
      align-items: center;
      gap: 0;
      padding: 0 4px;
      border-right: 0;
    }
    .brand {
      display: none;
    }
    .item {
      flex: 1;
      justify-content: center;
      padding: 8px 6px;
    }
    header {
      flex-wrap: wrap;
      gap: 4px 8px;
      padding: 6px 12px;
    }
  }
</style>
