<script lang="ts">
  import { query } from '../../api/catalog';
  import type { Value } from '../../api/session';
  import { propose } from '../../state/action.svelte';
  import { POLL_MS, Resource } from '../../state/resource.svelte';
  import { param, setParams } from '../../state/route.svelte';
  import { ago, plural } from '../../ui/format';
  import Loaded from '../../ui/Loaded.svelte';
  import Panel from '../../ui/Panel.svelte';
  import Table from '../../ui/Table.svelte';
  import State from './State.svelte';

  type Saga = Record<'id' | 'name' | 'state' | 'started_by' | 'age', string> & { error: Value };
  type Step = Record<'name' | 'compensates' | 'state' | 'attempts', string> & { error: Value };

  const PAGE = 20;
  const ORDER = `state <> 'stuck', ended IS NOT NULL, id DESC`;
  let limit = $state(PAGE + 1);
  const resource = new Resource(async () => {
    const id = /^\d{1,18}$/.test(param('saga')) ? param('saga') : undefined;
    // The subquery finds the errors of the listed sagas only.
    const sagas = await query<Saga>(`
      SELECT id, name, state, started_by, extract(epoch FROM now() - started) AS age,
        (SELECT error FROM pg_sagas WHERE id = s.id) AS error
      FROM (SELECT id, name, state, started_by, started, ended FROM pg_sagas ORDER BY ${ORDER} LIMIT ${limit}) s
      ORDER BY ${ORDER}`);
    const shown = id ?? sagas[0]?.id;
    // A step that is over keeps the error of its last failed attempt.
    const steps = shown
      ? await query<Step>(
          `SELECT name, compensates, state, attempts, CASE WHEN state NOT IN ('done', 'skipped') THEN error END AS error
           FROM pg_saga_steps WHERE saga = $1 ORDER BY compensates, CASE WHEN compensates THEN -step ELSE step END`,
          [shown],
        )
      : [];
    return { sagas, shown, steps };
  }, POLL_MS);
</script>

{#snippet name(saga: Saga)}<button class="link" onclick={() => setParams({ saga: saga.id })}>
    {saga.name}
  </button>{/snippet}
{#snippet stateOf(saga: Saga)}<State state={saga.state} />{/snippet}
{#snippet actions({ id, state }: Saga)}
  <span class="row">
    {#each state === 'stuck' ? ['Retry', 'Skip', 'Abort'] : state === 'running' ? ['Abort'] : [] as verb (verb)}
      <button
        class="small"
        onclick={() => propose(`${verb} saga ${id}`, `SELECT saga_${verb.toLowerCase()}(${id}, 'from the console')`)}
      >
        {verb}
      </button>
    {/each}
  </span>
{/snippet}

<Panel title="Sagas" about="Stuck ones first, then the latest">
  <Loaded {resource}>
    {#snippet children({ sagas, shown, steps })}
      <Table
        rows={sagas}
        id="id"
        page={PAGE}
        bind:limit
        empty="No saga has started. CREATE SAGA defines one."
        columns={[
          { label: 'Saga', key: 'id', format: String },
          { label: 'Name', key: 'name', cell: name },
          { label: 'State', key: 'state', cell: stateOf },
          { label: 'Error', key: 'error', wide: true },
          { label: 'Role', key: 'started_by' },
          { label: 'Started', key: 'age', format: ago },
          { label: 'Actions', cell: actions },
        ]}
      />
      {#if steps.length}
        <div class="board padded stack">
          <h3>Steps of saga {shown}</h3>
          <ol>
            {#each steps as step, at (at)}
              <li class="card padded">
                <p class="row">
                  <strong class="grow clip">{step.compensates === 't' ? 'Compensate ' : ''}{step.name}</strong><State
                    state={step.state}
                  />
                </p>
                <p class="muted">{plural(Number(step.attempts), 'attempt')}</p>
                {#if step.error}<p class="mono">{step.error}</p>{/if}
              </li>
            {/each}
          </ol>
        </div>
      {/if}
    {/snippet}
  </Loaded>
</Panel>

<style>
  .board {
    border-top: 1px solid var(--border);
    background: var(--panel);
  }
  ol {
    display: flex;
    flex-wrap: wrap;
    align-items: start;
    gap: 12px;
    margin: 0;
    padding: 0;
    list-style: none;
  }
  li {
    width: 320px;
    background: var(--ground);
    overflow-wrap: anywhere;
  }
</style>
