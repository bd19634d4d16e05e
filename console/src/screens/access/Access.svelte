<script lang="ts">
  import { query } from '../../api/catalog';
  import type { Value } from '../../api/session';
  import { login } from '../../state/login.svelte';
  import { Resource } from '../../state/resource.svelte';
  import { param } from '../../state/route.svelte';
  import Loaded from '../../ui/Loaded.svelte';
  import Panel from '../../ui/Panel.svelte';
  import Table from '../../ui/Table.svelte';
  import Privileges from './Privileges.svelte';
  import Roles from './Roles.svelte';

  type Row = Record<string, Value>;

  const role = $derived(param('role') || (login.current?.user ?? ''));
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

<div class="page">
  <Roles {role} />
  {#key role}<Privileges {role} />{/key}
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
