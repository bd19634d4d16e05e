<!-- The effective privileges of a role on tables and schemas. -->
<script lang="ts">
  import { entries, USER_RELATION, USER_SCHEMA, type Entry } from '../../api/catalog';
  import { openForm } from '../../state/action.svelte';
  import { openCurrent } from '../../state/conflict';
  import { Resource } from '../../state/resource.svelte';
  import { href } from '../../state/route.svelte';
  import Loaded from '../../ui/Loaded.svelte';
  import Panel from '../../ui/Panel.svelte';
  import Search, { matches } from '../../ui/Search.svelte';
  import Table from '../../ui/Table.svelte';
  import { OF_COLUMNS } from './changes';
  import { granteeOid } from './grants';
  import SchemaGrants from './SchemaGrants.svelte';
  import TableGrants from './TableGrants.svelte';

  let { role }: { role: string } = $props();

  const OF_TABLE = ['Select', 'Insert', 'Update', 'Delete', 'Truncate'];
  const OF_SCHEMA = ['Usage', 'Create'];

  function check(kind: string, oid: string, privilege: string): string {
    const args = `($1::name, ${oid}, '${privilege}')`;
    const partly = OF_COLUMNS.includes(privilege.toUpperCase())
      ? `WHEN has_any_column_privilege${args} THEN 'some columns'`
      : '';
    return `CASE WHEN has_${kind}_privilege${args} THEN '✓' ${partly} ELSE '–' END AS "${privilege}"`;
  }

  const tables = new Resource(() =>
    entries(
      `SELECT c.oid, c.oid::regclass AS name, nspname AS schema, pg_get_userbyid(c.relowner) AS owner, c.relkind AS kind,
         ${OF_TABLE.map((it) => check('table', 'c.oid', it)).join(', ')}, has_schema_privilege($1::name, n.oid, 'USAGE') AS reaches,
         concat_ws(', ', CASE WHEN NOT has_schema_privilege($1::name, n.oid, 'USAGE') THEN 'no USAGE on the schema' END,
           CASE WHEN c.relrowsecurity THEN 'row security' END) AS note
       FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
       WHERE c.relkind IN ('r', 'p', 'v', 'm') AND NOT c.relispartition AND ${USER_RELATION} ORDER BY n.nspname, c.relname`,
      [role],
    ),
  );
  const listSchemas = (): Promise<Entry[]> =>
    entries(
      `SELECT nspname AS name, pg_get_userbyid(nspowner) AS owner, ${OF_SCHEMA.map((it) => check('schema', 'n.oid', it)).join(', ')},
         (SELECT json_agg(DISTINCT privilege_type) FROM aclexplode(coalesce(nspacl, acldefault('n', nspowner))) WHERE grantee = ${granteeOid('$1')}) AS direct
       FROM pg_namespace n WHERE ${USER_SCHEMA} ORDER BY 1`,
      [role],
    );
  const schemas = new Resource(listSchemas);

  function editSchema(listed: Entry): Promise<void> {
    const read = async (): Promise<Entry | undefined> => (await listSchemas()).find(({ name }) => name === listed.name);
    return openCurrent(`What ${role} is granted on ${listed.name}`, read, listed, SchemaGrants, (schema) => ({
      role,
      schema,
    }));
  }
</script>

{#snippet ofTable(table: Entry)}
  <span class="row">
    <button class="small" onclick={() => openForm(TableGrants, { role, table })}>Grants</button>
    {#if role !== 'public'}<a class="button small" href={href('data', { table: table.oid, role })}>View as role</a>{/if}
    {#if 'rp'.includes(table.kind)}<a class="button small" href={href('schema', { view: 'tables', table: table.oid })}>
        Policies
      </a>{/if}
  </span>
{/snippet}
{#snippet ofSchema(schema: Entry)}<button class="small" onclick={() => editSchema(schema)}> Grants </button>{/snippet}

<Panel title="Table privileges of {role}" about="With those it inherits">
  {#snippet tools()}<Search label="Find tables" />{/snippet}
  <Loaded resource={tables}>
    {#snippet children(rows)}
      <Table
        rows={rows.filter((it) => matches(it.name))}
        empty="No table was found."
        columns={[
          { label: 'Table', key: 'name' },
          { label: 'Owner', key: 'owner' },
          ...OF_TABLE.map((it) => ({ label: it, key: it })),
          { label: 'Note', key: 'note', wide: true },
          { label: 'Actions', cell: ofTable },
        ]}
      />
    {/snippet}
  </Loaded>
</Panel>
<Panel title="Schema privileges of {role}">
  <Loaded resource={schemas}>
    {#snippet children(rows)}
      <Table
        {rows}
        empty="This database has no schema."
        columns={[
          { label: 'Schema', key: 'name' },
          { label: 'Owner', key: 'owner' },
          ...OF_SCHEMA.map((it) => ({ label: it, key: it, wide: it === 'Create' })),
          { label: 'Actions', cell: ofSchema },
        ]}
      />
    {/snippet}
  </Loaded>
</Panel>
