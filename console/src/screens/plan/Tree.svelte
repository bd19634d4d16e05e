<!-- A plan as a flame graph and as a tree. -->
<script lang="ts">
  import CornerDownRight from '@lucide/svelte/icons/corner-down-right';
  import Badge from '../../ui/Badge.svelte';
  import Bar from '../../ui/Bar.svelte';
  import { amount, integer, milliseconds, plural } from '../../ui/format';
  import Panel from '../../ui/Panel.svelte';
  import Sample from './Sample.svelte';
  import { estimateError, MISESTIMATE, type Plan } from './steps';

  let { title, plan }: { title: string; plan: Plan } = $props();

  const FLAME_HEIGHT = 24;
  const hasTimes = $derived(plan.execution !== undefined);
  const span = $derived(
    Math.max(...plan.steps.map(({ measured }) => (measured ? measured.start + measured.total : 0))),
  );
  const about = $derived(
    plan.execution === undefined
      ? 'Estimates only'
      : [
          plan.planning !== undefined && `Planning ${milliseconds(plan.planning)}`,
          `Execution ${milliseconds(plan.execution)}`,
        ]
          .filter(Boolean)
          .join(' · '),
  );
</script>

<Panel {title} {about}>
  {#if hasTimes && span > 0}
    <div
      class="flame"
      aria-hidden="true"
      style:height="{(Math.max(...plan.steps.map(({ depth }) => depth)) + 1) * FLAME_HEIGHT}px"
    >
      {#each plan.steps as { measured, depth, title, target }, at (at)}
        {#if measured}
          <span
            class="clip"
            title="{title} {target}: {milliseconds(measured.total)}"
            style:top="{depth * FLAME_HEIGHT}px"
            style:left="{(measured.start / span) * 100}%"
            style:width="{(measured.total / span) * 100}%"
            style:--heat="{12 + (measured.own / span) * 36}%"
          >
            {title}
            {target}
          </span>
        {/if}
      {/each}
    </div>
  {/if}
  <table>
    <thead>
      <tr>
        <th>Step</th><th>Estimate</th>{#if plan.execution !== undefined}<th>Rows</th>{/if}{#if hasTimes}<th>
            Own time
          </th>{/if}
      </tr>
    </thead>
    <tbody>
      {#each plan.steps as step, at (at)}
        <tr>
          <td>
            <div class="step" style:margin-left="{Math.max(step.depth - 1, 0) * 20}px">
              {#if step.depth}<CornerDownRight size={14} color="var(--muted)" />{/if}
              <div>
                <strong>{step.title}</strong>
                {step.target}
                {#if estimateError(step) >= MISESTIMATE}<Badge
                    tone="warning"
                    text="estimate off by {amount(estimateError(step))}×"
                  />{/if}
                <p class="muted">
                  {#each step.properties as [name, value] (name)}<span>{name}: <code>{value}</code></span>{/each}
                </p>
                {#if step.sample?.rows.length && step.sample.columns.length}<Sample {...step.sample} />{/if}
              </div>
            </div>
          </td>
          <td class="muted">{integer(step.estimate)}</td>
          {#if plan.execution !== undefined}<td>{integer(step.measured?.rows)}</td>{/if}
          {#if hasTimes}<td>
              {#if step.measured}<Bar share={step.measured.own / span} text={milliseconds(step.measured.own)} />{/if}
            </td>{/if}
        </tr>
      {/each}
    </tbody>
  </table>
  {#each plan.triggers as trigger, at (at)}
    <p class="footer">
      Trigger {trigger['Trigger Name']}: {plural(trigger.Calls, 'call')}, {milliseconds(trigger.Time)}
    </p>
  {/each}
</Panel>

<style>
  .flame {
    position: relative;
    margin: 12px;
  }
  .flame span {
    position: absolute;
    height: 22px;
    border-radius: 3px;
    background: color-mix(in srgb, var(--accent) var(--heat), var(--ground));
    box-shadow: inset -1px 0 var(--ground);
    font-size: 12px;
    line-height: 22px;
    text-indent: 6px;
  }
  table {
    width: 100%;
    border-collapse: collapse;
  }
  th,
  td {
    padding: 4px 12px;
    text-align: right;
    vertical-align: top;
    white-space: nowrap;
    font-variant-numeric: tabular-nums;
  }
  th {
    background: var(--panel);
    color: var(--muted);
    font-size: 12px;
    font-weight: 400;
  }
  td {
    border-top: 1px solid var(--border);
  }
  tr > :first-child {
    width: 100%;
    text-align: left;
    white-space: normal;
    overflow-wrap: anywhere;
  }
  .step {
    display: flex;
    gap: 6px;
  }
  .step > div {
    min-width: 0;
  }
  .step > :global(svg) {
    margin-top: 2px;
  }
  p {
    display: flex;
    flex-wrap: wrap;
    column-gap: 16px;
    font-size: 12px;
  }
</style>
