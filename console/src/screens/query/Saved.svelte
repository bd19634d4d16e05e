<!-- The role's saved queries. They are in a table of the database, which a superuser creates. -->
<script lang="ts">
  import { query } from '../../api/catalog';
  import { literal } from '../../sql/quote';
  import { pending, propose } from '../../state/action.svelte';
  import { Resource } from '../../state/resource.svelte';
  import Dialog from '../../ui/Dialog.svelte';
  import Loaded from '../../ui/Loaded.svelte';
  import Table from '../../ui/Table.svelte';

  let { text, onopen, onclose }: { text: string; onopen: (sql: string) => void; onclose: () => void } = $props();

  type Query = Record<'name' | 'sql', string>;

  const TABLE = 'phantomdb_console.saved_queries';
  const SETUP = [
    'CREATE SCHEMA phantomdb_console',
    `CREATE TABLE ${TABLE} (owner name DEFAULT current_user, name text, sql text NOT NULL, PRIMARY KEY (owner, name))`,
    `ALTER TABLE ${TABLE} ENABLE ROW LEVEL SECURITY`,
    `CREATE POLICY own ON ${TABLE} USING (owner = current_user)`,
    'GRANT USAGE ON SCHEMA phantomdb_console TO PUBLIC',
    `GRANT SELECT, INSERT, UPDATE, DELETE ON ${TABLE} TO PUBLIC`,
  ];

  /** Another role's table could run that role's triggers and policies as this one. */
  async function load(): Promise<Query[] | null> {
    const trusted = await query(`
      SELECT 1 FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
      WHERE nspname || '.' || relname = '${TABLE}' AND ARRAY[relowner, nspowner] <@ ARRAY(SELECT oid FROM pg_roles WHERE rolsuper)`);
    return trusted.length ? query(`SELECT name, sql FROM ${TABLE} WHERE owner = current_user ORDER BY name`) : null;
  }

  const resource = new Resource(load);
  let name = $state('');

  const taken = $derived(resource.data?.find((it) => it.name === name));

  /** Proposes a statement for a saved query, unless that has changed since it was listed. */
  function change(verb: string, start: string, { name, sql }: Query): void {
    const condition = `owner = current_user AND name = ${literal(name)} AND sql = ${literal(sql)}`;
    pending.action = {
      title: `${verb} ${name}`,
      steps: [{ sql: `${start}\n  WHERE ${condition}`, rows: [`The saved query ${name}`] }],
      note: 'The text that is saved under this name is lost.',
    };
  }

  function save(event: SubmitEvent): void {
    event.preventDefault();
    if (taken) change('Replace', `UPDATE ${TABLE} SET sql = ${literal(text)}`, taken);
    else propose(`Save ${name}`, `INSERT INTO ${TABLE} (name, sql) VALUES (${literal(name)}, ${literal(text)})`);
  }
</script>

{#snippet actions(row: Query)}
  <button class="small" onclick={() => onopen(row.sql)}>Open</button>
  <button class="small" onclick={() => change('Delete', `DELETE FROM ${TABLE}`, row)}>Delete</button>
{/snippet}

{#if !pending.action}
  <Dialog title="Saved queries" {onclose}>
    <Loaded {resource}>
      {#snippet children(rows)}
        {#if rows}
          <Table
            {rows}
            id="name"
            empty="Your role has saved none in this database."
            columns={[
              { label: 'Name', key: 'name' },
              { label: 'SQL', key: 'sql', mono: true, wide: true },
              { label: 'Actions', cell: actions },
            ]}
          />
          <form class="row" onsubmit={save}>
            <input class="grow" aria-label="Name" placeholder="A name for the current tab" bind:value={name} />
            <button class="primary" disabled={!name || !text.trim()}>{taken ? 'Replace' : 'Save'}</button>
          </form>
        {:else}
          <p>Saved queries need a table in this database. A superuser creates it once, for all roles.</p>
          <p>
            <button
              class="primary"
              onclick={() => (pending.action = { title: 'Create the table', steps: SETUP.map((sql) => ({ sql })) })}
            >
              Create table
            </button>
          </p>
        {/if}
      {/snippet}
    </Loaded>
  </Dialog>
{/if}
