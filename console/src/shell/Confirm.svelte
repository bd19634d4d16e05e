<!-- Shows the SQL of an action, and runs it when the user confirms. -->
<script lang="ts">
  import { diagnostic, type Diagnostic } from '../api/http';
  import { withSession, type Session } from '../api/session';
  import type { Action } from '../state/action.svelte';
  import { reloadAll } from '../state/resource.svelte';
  import { currentDatabase } from '../state/route.svelte';
  import Dialog from '../ui/Dialog.svelte';
  import ErrorBox from '../ui/ErrorBox.svelte';
  import { isInDoubt, runAction } from './commit';

  let { action, onclose }: { action: Action; onclose: () => void } = $props();

  const database = currentDatabase();
  let typed = $state('');
  let error = $state<Diagnostic>();
  let running = $state.raw<Session>();
  const isUnknown = $derived(!running && isInDoubt(database, action));

  async function submit(event: SubmitEvent): Promise<void> {
    event.preventDefault();
    const confirmed = action;
    error = undefined;
    try {
      await withSession(database, (session) => runAction((running = session), confirmed));
      confirmed.onDone?.();
      reloadAll();
      if (confirmed === action) onclose();
    } catch (failure) {
      error = diagnostic(failure);
    }
    running = undefined;
  }

  function cancel(): void {
    running?.close();
    onclose();
  }
</script>

<Dialog title={action.title} onclose={cancel}>
  <form class="stack" onsubmit={submit}>
    <pre>{action.steps.map(({ sql }) => `${sql};`).join('\n')}</pre>
    {#if action.note}<p class="muted">{action.note}</p>{/if}
    {#if action.typedName}<label class="stack">
        <span>Type <code>{action.typedName}</code> to confirm.</span><input bind:value={typed} />
      </label>{/if}
    {#if isUnknown}<p class="note">It is not known yet whether these changes were saved.</p>{/if}
    {#if error}<ErrorBox {error} />{/if}
    <div class="row">
      <span class="grow muted clip">Database {database}</span>
      <button type="button" onclick={cancel}>Cancel</button>
      <button class="primary" disabled={!!running || typed !== (action.typedName ?? '')}>
        {running ? 'Running…' : isUnknown ? 'Check again' : 'Run'}
      </button>
    </div>
  </form>
</Dialog>
