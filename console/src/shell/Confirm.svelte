<!-- Shows the SQL of an action, and runs it when the user confirms. -->
<script lang="ts">
  import { diagnostic, type Diagnostic } from '../api/http';
  import { withSession, type Session } from '../api/session';
  import type { Action } from '../state/action.svelte';
  import { reloadAll } from '../state/resource.svelte';
  import { currentDatabase } from '../state/route.svelte';
  import Dialog from '../ui/Dialog.svelte';
  import ErrorBox from '../ui/ErrorBox.svelte';

  let { action, onclose }: { action: Action; onclose: () => void } = $props();

  const database = currentDatabase();
  let typed = $state('');
  let error = $state<Diagnostic>();
  let running = $state.raw<Session>();

  async function runSteps(session: Session, { steps }: Action): Promise<void> {
    running = session;
    const isTransaction = steps.length > 1 || steps[0].oneRow;
    if (isTransaction) await session.execute('BEGIN');
    for (const { sql, oneRow } of steps) {
      const { tag, rows, notices } = await session.execute(sql, []);
      if (oneRow && !tag.endsWith(' 1')) throw new Error('A row has changed since it was loaded. Nothing was saved.');
      // Administration functions report a failure by returning false.
      if (rows[0]?.[0] === 'f') throw new Error(notices[0] ?? 'The function returned false.');
    }
    if (isTransaction) await session.execute('COMMIT');
  }

  async function submit(event: SubmitEvent): Promise<void> {
    event.preventDefault();
    const confirmed = action;
    try {
      await withSession(database, (session) => runSteps(session, confirmed));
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
    {#if error}<ErrorBox {error} />{/if}
    <div class="row">
      <span class="grow muted clip">Database {database}</span>
      <button type="button" onclick={cancel}>Cancel</button>
      <button class="primary" disabled={!!running || typed !== (action.typedName ?? '')}>
        {running ? 'Running…' : 'Run'}
      </button>
    </div>
  </form>
</Dialog>
