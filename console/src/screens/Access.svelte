<script lang="ts">
  import { query, USER_RELATION } from '../api/catalog';
  import type { Value } from '../api/session';
  import { login } from '../state/login.svelte';
  import { Resource } from '../state/resource.svelte';
  import { param, setParams } from '../state/route.svelte';
  import Badge from '../ui/Badge.svelte';
  import Loaded from '../ui/Loaded.svelte';
  import Panel from '../ui/Panel.svelte';
  import Search, { matches } from '../ui/Search.svelte';
  import Table from '../ui/Table.svelte';

  type Row = Record<string, Value>;

  const PRIVILEGES = ['Select', 'Insert', 'Update', 'Delete', 'Truncate'];
  const ATTRIBUTES = {
    rolcanlogin: 'login',
    rolsuper: 'superuser',
    rolcreatedb: 'create databases',
    rolcreaterole: 'create roles',
    rolbypassrls: 'bypass row security',
  };

  const role = $derived(param('role') || (login.current?.user ?? ''));
  const roles = new Resource(() =>
    query<Row>(`
      SELECT rolname, ${Object.keys(ATTRIBUTES).join(', ')}, nullif(rolconnlimit, -1) AS connections, rolvaliduntil,
             (SELECT string_agg(pg_get_userbyid(roleid), ', ') FROM pg_auth_members WHERE member = r.oid) AS groups
      FROM pg_roles r WHERE rolname !~ '^pg_' ORDER BY 1`),
  );
  const grants = new Resource(() => {
    const checks = PRIVILEGES.map(
      (it) => `CASE WHEN has_table_privilege($1::name, c.oid, '${it}') THEN '✓' ELSE '–' END AS "${it}"`,
    );
    return query<Row>(
      `
      SELECT c.oid::regclass AS name, pg_get_userbyid(c.relowner) AS owner, ${checks.join(', ')},
             concat_ws(', ', CASE WHEN NOT has_schema_privilege($1::name, n.oid, 'USAGE') THEN 'no USAGE on the schema' END,
                       CASE WHEN c.relrowsecurity THEN 'row security' END) AS note
      FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
      WHERE c.relkind IN ('r', 'p', 'v', 'm') AND NOT c.relispartition AND ${USER_RELATION} ORDER BY n.nspname, c.relname`,
      [role],
    );
  });
  const rules = new Resource(() =>
    query<Row>(`SELECT line_number, type, array_to_string(database, ', ') AS databases, array_to_string(user_name, ', ') AS roles,
      concat_ws(' / ', address, netmask) AS address, auth_method, error FROM pg_hba_file_rules ORDER BY 1`),
  );
  // The reset value is the one without the console's own SET.
  const settings = new Resource(() =>
    query<Row>(`SELECT name, concat_ws(' ', reset_val, unit) AS value, concat_ws(' ', boot_val, unit) AS default, short_desc FROM pg_settings
      WHERE reset_val IS DISTINCT FROM boot_val AND context <> 'internal'
        AND name NOT IN ('application_name', 'client_encoding', 'client_connection_check_interval') ORDER BY 1`),
  );
</script>

{#snippet name(row: Row)}<button
    class="link"
    aria-pressed={row.rolname === role}
    onclick={() => setParams({ role: row.rolname ?? '' })}
  >
    {row.rolname}
  </button>{/snippet}
{#snippet attributes(row: Row)}
  <span class="row">
    {#each Object.entries(ATTRIBUTES).filter(([key]) => row[key] === 't') as [key, text] (key)}<Badge
        {text}
        tone={key === 'rolsuper' ? 'warning' : 'muted'}
      />{/each}
  </span>
{/snippet}

<div class="page">
  <Panel title="Roles" about="Choose one to see its privileges">
    <Loaded resource={roles}>
      {#snippet children(rows)}
        <Table
          {rows}
          empty=""
          columns={[
            { label: 'Role', key: 'rolname', cell: name },
            { label: 'Attributes', cell: attributes, wide: true },
            { label: 'Member of', key: 'groups' },
            { label: 'Connection limit', key: 'connections' },
            { label: 'Valid until', key: 'rolvaliduntil' },
          ]}
        />
      {/snippet}
    </Loaded>
  </Panel>
  <Panel title="Table privileges of {role}" about="With those it inherits; without column privileges">
    {#snippet tools()}<Search label="Find tables" />{/snippet}
    <Loaded resource={grants}>
      {#snippet children(rows)}
        <Table
          rows={rows.filter((it) => matches(it.name))}
          empty="No table was found."
          columns={[
            { label: 'Table', key: 'name' },
            { label: 'Owner', key: 'owner' },
            ...PRIVILEGES.map((it) => ({ label: it, key: it })),
            { label: 'Note', key: 'note', wide: true },
          ]}
        />
      {/snippet}
    </Loaded>
  </Panel>
  <Panel title="Access rules" about="The first rule that matches a client applies">
    <Loaded resource={rules} needs="GRANT SELECT ON pg_hba_file_rules">
      {#snippet children(rows)}
        <Table
          {rows}
          empty="The node has no --hba-file, so the default rules apply."
          columns={[
            { label: 'Line', key: 'line_number', format: String },
            { label: 'Type', key: 'type' },
            { label: 'Databases', key: 'databases' },
            { label: 'Roles', key: 'roles' },
            { label: 'Address', key: 'address' },
            { label: 'Method', key: 'auth_method' },
            { label: 'Error', key: 'error', wide: true },
          ]}
        />
      {/snippet}
    </Loaded>
  </Panel>
  <Panel title="Settings" about="Those that differ from the default, for your role in this database">
    <Loaded resource={settings}>
      {#snippet children(rows)}
        <Table
          {rows}
          empty="All settings have their defaults."
          columns={[
            { label: 'Setting', key: 'name', mono: true },
            { label: 'Value', key: 'value', mono: true },
            { label: 'Default', key: 'default', mono: true },
            { label: 'Meaning', key: 'short_desc', wide: true },
          ]}
        />
      {/snippet}
    </Loaded>
  </Panel>
</div>

<style>
  [aria-pressed='true'] {
    font-weight: 600;
  }
</style>
