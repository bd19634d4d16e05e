<!-- What a visitor without a login sees: the form, or the node's status. -->
<script lang="ts">
  import { diagnostic, request, type Schemas } from '../api/http';
  import { login } from '../state/login.svelte';
  import { currentScreen, href } from '../state/route.svelte';
  import ErrorBox from '../ui/ErrorBox.svelte';
  import logo from './logo.svg';
  import NodeState from './NodeState.svelte';

  const form = $state({ user: 'postgres', password: '', database: 'postgres' });
  let busy = $state(false);

  async function submit(event: SubmitEvent): Promise<void> {
    event.preventDefault();
    busy = true;
    try {
      login.begin(await request<Schemas['Login']>('POST', 'login', form));
    } catch (error) {
      login.reason = diagnostic(error);
    }
    busy = false;
  }
</script>

{#if currentScreen() === 'status'}
  <main class="page">
    <div class="row">
      <img src={logo} alt="" width="24" />
      <h1 class="grow">Node status</h1>
      <NodeState /><a class="button" href={href('overview')}>Log in</a>
    </div>
    {#await import('../screens/overview/Charts.svelte') then { default: Charts }}<Charts />{/await}
  </main>
{:else}
  <main class="center">
    <form class="card stack" onsubmit={submit}>
      <div class="row">
        <img src={logo} alt="" width="28" />
        <h1>PhantomDB</h1>
      </div>
      <p class="muted">Log in with a database role.</p>
      <label>Role <input required autocomplete="username" bind:value={form.user} /></label>
      <label>
        Password <input
          type="password"
          autocomplete="current-password"
          bind:value={form.password}
          {@attach (input) => input.focus()}
        />
      </label>
      <label>Database <input required bind:value={form.database} /></label>
      {#if login.reason}<ErrorBox error={login.reason} />{/if}
      <button class="primary" disabled={busy}>Log in</button>
      <div class="row"><a class="grow" href={href('status')}>Node status</a><NodeState /></div>
    </form>
  </main>
{/if}

<style>
  .center {
    display: grid;
    place-items: center;
    min-height: 100vh;
    background: var(--panel);
  }
  form {
    width: min(360px, 100vw - 24px);
    padding: 28px;
    background: var(--ground);
  }
  label {
    display: grid;
    gap: 4px;
  }
  form input,
  form button {
    height: 32px;
  }
</style>
