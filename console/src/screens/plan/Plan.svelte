<script lang="ts">
  import { onDestroy } from 'svelte';
  import { diagnostic, type Diagnostic } from '../../api/http';
  import { literal } from '../../sql/quote';
  import { statementAt } from '../../sql/split';
  import { currentDatabase, param, setParams } from '../../state/route.svelte';
  import Editor from '../../ui/Editor.svelte';
  import ErrorBox from '../../ui/ErrorBox.svelte';
  import Parameters from '../../ui/Parameters.svelte';
  import Follow from './Follow.svelte';
  import Functions from './Functions.svelte';
  import { explain, type Plan } from './steps';
  import Trace from './Trace.svelte';
  import Tree from './Tree.svelte';

  // SQL from the URL only fills the editor. Even planning can run functions.
  let text = $state(param('sql'));
  let values = $state<(string | undefined)[]>([]);
  let executor = $state('');
  let follow = $state('');
  const extras = $state<Record<string, boolean>>({});
  let plan = $state.raw<Plan>();
  let pinned = $state.raw<Plan>();
  let error = $state<Diagnostic>();
  let running = $state.raw<AbortController>();
  onDestroy(() => running?.abort());

  const EXTRAS = { SAMPLE: 'Sample rows', FUNCTIONS: 'Profile functions', TRACE: 'Trace functions' };
  const statement = $derived(statementAt(text, 0));

  async function run(analyze: boolean): Promise<void> {
    if (!statement || running) return;
    setParams({ sql: text });
    const given = Array.from({ length: statement.parameters }, (_, at) => values[at] ?? null);
    const isGeneric = !analyze && given.length > 0 && given.every((value) => !value);
    const chosen = Object.keys(EXTRAS).filter((option) => extras[option]);
    const [params, options] = isGeneric ? [[], ['GENERIC_PLAN']] : [given, analyze ? chosen : []];
    if (analyze && follow.trim()) options.push(`FOLLOW ${literal(follow)}`);
    running = new AbortController();
    try {
      [plan, error] = [
        await explain(currentDatabase(), { sql: statement.text, params, analyze, executor, options }, running.signal),
        undefined,
      ];
    } catch (failure) {
      [plan, error] = [undefined, diagnostic(failure)];
    }
    running = undefined;
  }
</script>

<div class="workspace">
  <div class="pane" style:--height="160px">
    <div class="toolbar">
      <button class="primary" title="Ctrl-Enter" disabled={!statement || !!running} onclick={() => run(false)}>
        Explain
      </button>
      <button title="Ctrl-Shift-Enter" disabled={!statement || !!running} onclick={() => run(true)}>Analyze</button>
      {#if running}<button class="bad" onclick={() => running?.abort()}>Cancel</button>{/if}
      <span class="muted grow clip about">Analyze runs the first statement in a transaction, and rolls it back.</span>
      <select aria-label="Executor" bind:value={executor}>
        <option value="">Default executor</option>
        <option value="row">Row executor</option>
        <option value="batch">Batch executor</option>
      </select>
      <button disabled={!plan && !pinned} onclick={() => (pinned = pinned ? undefined : plan)}>
        {pinned ? 'Unpin' : 'Pin to compare'}
      </button>
    </div>
    <Editor bind:text toRun={(text) => statementAt(text, 0)} onrun={run} />
    <Parameters count={statement?.parameters ?? 0} bind:values />
    <div class="toolbar" role="group" aria-label="With Analyze">
      {#each Object.entries(EXTRAS) as [option, label] (option)}
        <label class="row"><input type="checkbox" bind:checked={extras[option]} />{label}</label>
      {/each}
      <input class="mono grow" aria-label="Follow a row" placeholder="Follow a row: o.id = 7" bind:value={follow} />
    </div>
    <div class="plans">
      {#if pinned}<Tree title="Pinned plan" plan={pinned} />{/if}
      {#if error}<div class="grow"><ErrorBox {error} /></div>
      {:else if plan && plan !== pinned}{#key plan}<div class="stack">
            {#if plan.follow.length}<Follow steps={plan.follow} />{/if}
            {#if plan.functions.length}<Functions functions={plan.functions} />{/if}
            {#if plan.trace.length}<Trace {plan} />{/if}
            <Tree title="Plan" {plan} />
          </div>{/key}
      {:else}<p class="empty">
          {pinned ? 'Change the statement, and explain it again.' : 'Explain a statement to see its plan.'}
        </p>{/if}
    </div>
  </div>
</div>

<style>
  .plans {
    display: flex;
    flex: 1;
    align-items: start;
    gap: 16px;
    min-height: 0;
    padding: 16px;
    overflow: auto;
  }
  .plans > :global(*) {
    flex: 1;
    min-width: 0;
  }
  label {
    margin-right: 8px;
    white-space: nowrap;
  }
  @media (width < 640px) {
    .about {
      flex-basis: 100%;
      order: 1;
      white-space: normal;
    }
    .plans {
      flex-direction: column;
      align-items: stretch;
    }
    .plans > :global(*) {
      flex: none;
    }
  }
</style>
