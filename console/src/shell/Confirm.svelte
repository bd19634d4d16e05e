<!-- Shows the SQL of an action, and runs it when the user confirms. -->
<script lang="ts">
  import { onDestroy, type Snippet } from 'svelte';
  import { on } from 'svelte/events';
  import { diagnostic, type Diagnostic } from '../api/http';
  import { withSession } from '../api/session';
  import { blocking } from '../sql/locks';
  import { pending, type Action } from '../state/action.svelte';
  import { Conflict } from '../state/conflict';
  import { login } from '../state/login.svelte';
  import { reloadAll } from '../state/resource.svelte';
  import { currentDatabase } from '../state/route.svelte';
  import Blocking from '../ui/Blocking.svelte';
  import Consequences from '../ui/Consequences.svelte';
  import Dialog from '../ui/Dialog.svelte';
  import ErrorBox from '../ui/ErrorBox.svelte';
  import { isInDoubt, runAction } from './commit';

  interface Props {
    action: Action;
    wide?: boolean;
    /** This stands in for the SQL while there is none. */
    placeholder?: string;
    onclose: () => void;
    /** These fields determine the action. */
    children?: Snippet;
  }
  let {
    action,
    wide,
    placeholder = 'The SQL appears here as you fill in the form.',
    onclose,
    children,
  }: Props = $props();

  const UNKNOWN = 'It is not known yet whether these changes were saved.';
  const database = currentDatabase();
  let typed = $state('');
  let error = $state<Diagnostic>();
  let running = $state.raw<AbortController>();
  let isCounting = $state(false);
  const isUnknown = $derived(!running && isInDoubt(database, action));
  const script = $derived(action.steps.map(({ sql, redacted }) => `${redacted ?? sql};`).join('\n'));
  const isReady = $derived(!!script && !running && (!isCounting || isUnknown) && typed === (action.typedName ?? ''));
  const owner = login.current;
  let isOpen = true;
  onDestroy(() => (isOpen = false));

  /** The next login may be another person's. */
  function report(title: string, lines: string[]): void {
    if (login.current === owner) pending.report = lines.length ? { title, lines } : undefined;
  }

  async function submit(event: SubmitEvent): Promise<void> {
    event.preventDefault();
    const [confirmed, stop] = [action, new AbortController()];
    [error, running] = [undefined, stop];
    try {
      const notices = await withSession(database, (session) => runAction(session, confirmed, stop.signal));
      if (isOpen) report('Done, with notices', notices);
      else report(confirmed.title, ['It was too late to stop it, so it is done.', ...notices]);
      confirmed.onDone?.();
      reloadAll();
      if (isOpen) onclose();
    } catch (failure) {
      error = diagnostic(failure);
      if (!isOpen) report(confirmed.title, outcomeOf(confirmed, error));
      if (failure instanceof Conflict) reloadAll();
    }
    running = undefined;
  }

  function outcomeOf(stopped: Action, { message, hint }: Diagnostic): string[] {
    if (isInDoubt(database, stopped)) return [UNKNOWN, 'Open the same change again to find out.'];
    return [`It has stopped: ${message}`, ...(hint ? [hint] : [])];
  }

  /** Enter in a field must not run a form that is half filled in. */
  function ignoreEnter(fields: HTMLElement): () => void {
    return on(fields, 'keydown', (event) => {
      if (event.key === 'Enter' && (event.target as Element).matches('input, select')) event.preventDefault();
    });
  }

  function cancel(): void {
    if (running) report(action.title, ['It is being stopped.']);
    running?.abort(new Error('the dialog was closed'));
    onclose();
  }
</script>

<Dialog title={action.title} onclose={cancel} {wide}>
  <form class="stack" onsubmit={submit}>
    {#if children}<fieldset class="fields" {@attach ignoreEnter} disabled={!!running || isUnknown}>
        {@render children()}
      </fieldset>{/if}
    {#if script}
      <pre>{script}</pre>
    {:else}<pre class="muted">{placeholder}</pre>{/if}
    {#if action.note}<p class="muted">{action.note}</p>{/if}
    <div class="stack pinned">
      {#if script}
        {#if action.consequences}{#key script}<Consequences of={action.consequences} bind:isCounting />{/key}{/if}
        <Blocking level={blocking(action.steps.map(({ sql }) => sql))} />
      {/if}
      {#if action.typedName}<label class="stack">
          <span>Type <code>{action.typedName}</code> to confirm.</span><input bind:value={typed} />
        </label>{/if}
      {#if isUnknown}<p class="note">{UNKNOWN}</p>{/if}
      {#if running}<p class="muted">
          Closing this dialog stops the change, unless it is done by then. A notice says which.
        </p>{/if}
      {#if error}<ErrorBox {error} />{/if}
      <div class="row">
        <span class="grow muted clip">Database {database}</span>
        <button type="button" onclick={cancel}>Cancel</button>
        <button class="primary" disabled={!isReady}>
          {running ? 'Running…' : isUnknown ? 'Check again' : 'Run'}
        </button>
      </div>
    </div>
  </form>
</Dialog>
