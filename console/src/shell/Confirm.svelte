<!-- Shows the SQL of an action, and runs it when the user confirms. -->
<script lang="ts">
  import { onDestroy, type Snippet } from 'svelte';
  import { on } from 'svelte/events';
  import { diagnostic, type Diagnostic } from '../api/http';
  import { withSession, type Session } from '../api/session';
  import { blocking } from '../sql/locks';
  import { pending, type Action } from '../state/action.svelte';
  import { reloadAll } from '../state/resource.svelte';
  import { currentDatabase } from '../state/route.svelte';
  import Blocking from '../ui/Blocking.svelte';
  import Dialog from '../ui/Dialog.svelte';
  import ErrorBox from '../ui/ErrorBox.svelte';
  import { isInDoubt, runAction } from './commit';

  interface Props {
    action: Action;
    wide?: boolean;
    onclose: () => void;
    /** These fields determine the action. */
    children?: Snippet;
  }
  let { action, wide, onclose, children }: Props = $props();

  const database = currentDatabase();
  let typed = $state('');
  let error = $state<Diagnostic>();
  let running = $state.raw<Session>();
  const isUnknown = $derived(!running && isInDoubt(database, action));
  let isOpen = true;
  onDestroy(() => (isOpen = false));

  async function submit(event: SubmitEvent): Promise<void> {
    event.preventDefault();
    const confirmed = action;
    error = undefined;
    try {
      pending.notices = await withSession(database, (session) => runAction((running = session), confirmed));
      confirmed.onDone?.();
      reloadAll();
      if (isOpen) onclose();
    } catch (failure) {
      error = diagnostic(failure);
    }
    running = undefined;
  }

  /** Enter in a field must not run a form that is half filled in. */
  function ignoreEnter(fields: HTMLElement): () => void {
    return on(fields, 'keydown', (event) => {
      if (event.key === 'Enter' && (event.target as Element).matches('input, select')) event.preventDefault();
    });
  }

  function cancel(): void {
    running?.close();
    onclose();
  }
</script>

<Dialog title={action.title} onclose={cancel} {wide}>
  <form class="stack" onsubmit={submit}>
    {#if children}<fieldset class="fields" {@attach ignoreEnter} disabled={!!running || isUnknown}>
        {@render children()}
      </fieldset>{/if}
    {#if action.steps.length}
      <pre>{action.steps.map(({ sql, redacted }) => `${redacted ?? sql};`).join('\n')}</pre>
    {:else}<pre class="muted">The SQL appears here as you fill in the form.</pre>{/if}
    {#if action.note}<p class="muted">{action.note}</p>{/if}
    <div class="stack pinned">
      {#if action.steps.length}
        <Blocking level={blocking(action.steps.map(({ sql }) => sql))} />
      {/if}
      {#if action.typedName}<label class="stack">
          <span>Type <code>{action.typedName}</code> to confirm.</span><input bind:value={typed} />
        </label>{/if}
      {#if isUnknown}<p class="note">It is not known yet whether these changes were saved.</p>{/if}
      {#if error}<ErrorBox {error} />{/if}
      <div class="row">
        <span class="grow muted clip">Database {database}</span>
        <button type="button" onclick={cancel}>Cancel</button>
        <button class="primary" disabled={!!running || !action.steps.length || typed !== (action.typedName ?? '')}>
          {running ? 'Running…' : isUnknown ? 'Check again' : 'Run'}
        </button>
      </div>
    </div>
  </form>
</Dialog>
