<script lang="ts">
  import Play from '@lucide/svelte/icons/play';
  import { untrack } from 'svelte';
  import { split, statementAt, type Statement } from '../../sql/split';
  import { reloadAll } from '../../state/resource.svelte';
  import { go } from '../../state/route.svelte';
  import Badge from '../../ui/Badge.svelte';
  import Editor from '../../ui/Editor.svelte';
  import { integer, plural } from '../../ui/format';
  import Parameters from '../../ui/Parameters.svelte';
  import Outcome from './Outcome.svelte';
  import type { Tab } from './tabs.svelte';

  const props: { tab: Tab } = $props();
  const tab = untrack(() => props.tab);

  const LIMITS = [1000, 10_000, 100_000];
  let limit = $state(LIMITS[0]);
  let editor: Editor;
  let formatted = $state.raw<{ text: string; skipped: number }>();

  const statements = $derived(split(tab.text));
  const isInTransaction = $derived(tab.transaction === 'open' || tab.transaction === 'failed');
  const outcome = $derived(tab.outcomes[tab.shown]);
  const underline = $derived.by(() => {
    const { error, statement } = tab.outcomes.at(-1) ?? {};
    if (!error?.position || !statement || !tab.text.startsWith(statement.text, statement.from)) return undefined;
    // The server counts code points, and the editor UTF-16 units.
    const before = [...statement.text].slice(0, Number(error.position) - 1).join('');
    return { at: statement.from + before.length, message: error.message };
  });

  /** The selection, or the statement at the cursor. */
  function current(): Statement[] {
    const { from, to } = editor.selection();
    if (from < to) return split(tab.text.slice(from, to)).map((it) => ({ ...it, from: from + it.from }));
    const statement = statementAt(tab.text, from);
    return statement ? [statement] : [];
  }

  async function run(chosen: Statement[]): Promise<void> {
    if (!chosen.length) return;
    await tab.run(chosen, limit);
    // Completion learns the new names.
    if (tab.outcomes.some(({ tag }) => /^(CREATE|ALTER|DROP|COMMIT)/.test(tag))) reloadAll();
  }

  async function format(): Promise<void> {
    formatted = (await import('../../sql/format')).format(tab.text);
    editor.replace(formatted.text);
  }
</script>

<div class="toolbar">
  <button
    class="primary"
    title="Run the selection, or the marked statement (Ctrl-Enter)"
    disabled={tab.isRunning}
    onclick={() => run(current())}
  >
    <Play size={14} />Run
  </button>
  <button title="Ctrl-Shift-Enter" disabled={tab.isRunning} onclick={() => run(statements)}>Run all</button>
  <button
    title="Run all in a transaction, show the changed rows and the locks, and roll back"
    disabled={tab.isRunning || isInTransaction || !statements.length}
    onclick={() => tab.dryRun(statements, limit)}
  >
    Dry run
  </button>
  <button onclick={() => go('plan', { sql: current()[0]?.text })}>Explain</button>
  <button disabled={!statements.length} onclick={format}>Format</button>
  {#if formatted?.skipped && formatted.text === tab.text}<Badge
      tone="warning"
      text="{plural(formatted.skipped, 'statement')} could not be formatted"
    />{/if}
  {#if tab.isRunning}<button class="bad" onclick={() => tab.cancel()}>Cancel</button>{/if}
  <span class="grow"></span>
  {#if isInTransaction}
    <Badge tone={tab.transaction === 'open' ? 'warning' : 'bad'} text="Transaction {tab.transaction}" />
    <button disabled={tab.isRunning || tab.transaction === 'failed'} onclick={() => run(split('COMMIT'))}>
      Commit
    </button>
    <button disabled={tab.isRunning} onclick={() => run(split('ROLLBACK'))}>Roll back</button>
  {:else if tab.transaction === 'closed'}
    <Badge tone="bad" text="Session ended; the next statement opens a new one" />
  {/if}
  <select aria-label="Row limit" bind:value={limit}>
    {#each LIMITS as it (it)}<option value={it}>{integer(it)} rows</option>{/each}
  </select>
</div>
<Editor
  bind:this={editor}
  bind:text={tab.text}
  error={underline}
  toRun={(text, { from, to }) => (from < to ? undefined : statementAt(text, from))}
  onrun={(all) => run(all ? statements : current())}
/>
<Parameters count={statements.reduce((max, it) => Math.max(max, it.parameters), 0)} bind:values={tab.params} />
{#if tab.outcomes.length > 1}
  <div class="toolbar">
    <div class="segments results" role="group" aria-label="Results">
      {#each tab.outcomes as it, at (at)}
        <button aria-pressed={at === tab.shown} title={it.statement.text} onclick={() => (tab.shown = at)}>
          {at + 1}. {it.error ? 'Error' : it.tag || 'Rows'}
        </button>
      {/each}
    </div>
  </div>
{/if}
{#if tab.wasDryRun && !tab.isRunning}<p class="note">
    Dry run: {tab.isComplete ? 'all changes were rolled back' : 'it stopped early, and nothing was committed'}.
    Sequences keep their new values.
  </p>{/if}
{#if outcome}
  {#key outcome}<Outcome {outcome} bind:preferred={tab.view} />{/key}
{:else}
  <p class="empty">
    {tab.isRunning ? 'Running…' : 'Ctrl-Enter runs the marked statement. With Shift, it runs all.'}
  </p>
{/if}

<style>
  .results {
    max-width: 100%;
    overflow-x: auto;
  }
</style>
