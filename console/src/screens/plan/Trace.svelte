<!-- Steps forward and back through a recorded execution of PL/pgSQL. -->
<script lang="ts">
  import { integer } from '../../ui/format';
  import Panel from '../../ui/Panel.svelte';
  import { variablesAt, type Plan } from './steps';

  let { plan }: { plan: Plan } = $props();

  /** Steps that are shown before and after the current one. */
  const CONTEXT = 4;
  let at = $state(0);
  const steps = $derived(plan.trace);
  const first = $derived(Math.max(0, Math.min(at - CONTEXT, steps.length - 2 * CONTEXT - 1)));
  const variables = $derived(variablesAt(steps, at));
  const changed = $derived(new Set(steps[at].Variables.map(({ Name }) => Name)));
  const afterCall = $derived(steps.findIndex((it, other) => other > at && it.Depth <= steps[at].Depth));
  const omitted = $derived(plan.omittedSteps ? `; ${integer(plan.omittedSteps)} more were not recorded` : '');
</script>

<Panel title="Trace" about="Before step {integer(at + 1)} of {integer(steps.length)}{omitted}">
  {#snippet tools()}
    <input type="range" aria-label="Step" min="0" max={steps.length - 1} bind:value={at} />
    <button disabled={at === 0} onclick={() => (at -= 1)}>Back</button>
    <button disabled={at === steps.length - 1} onclick={() => (at += 1)}>Step</button>
    <button disabled={afterCall < 0} onclick={() => (at = afterCall)}>Step over</button>
  {/snippet}
  <div class="trace">
    <ol class="mono" aria-label="Steps">
      {#each steps.slice(first, first + 2 * CONTEXT + 1) as step, offset (first + offset)}
        <li
          class="clip"
          aria-current={first + offset === at ? 'step' : undefined}
          style:padding-left="{12 + step.Depth * 16}px"
        >
          <span class="muted">{step.Function}:{step.Line}</span>
          {step.Source ?? step.Statement}
        </li>
      {/each}
    </ol>
    <dl class="facts padded mono">
      {#each variables as [name, value], slot (slot)}
        <dt>{name}</dt>
        <dd class={{ changed: changed.has(name), muted: value === null }}>{value ?? 'NULL'}</dd>
      {/each}
    </dl>
  </div>
</Panel>

<style>
  .trace {
    display: grid;
    grid-template-columns: minmax(0, 3fr) minmax(0, 2fr);
  }
  ol {
    margin: 0;
    padding: 4px 0;
    border-right: 1px solid var(--border);
  }
  li {
    padding: 4px 12px;
  }
  li[aria-current] {
    background: var(--selected);
    box-shadow: inset 2px 0 var(--accent);
  }
  dl {
    align-content: start;
  }
  .changed {
    font-weight: 600;
  }
</style>
