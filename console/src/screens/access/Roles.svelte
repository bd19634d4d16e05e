<script lang="ts">
  import { entries, type Entry } from '../../api/catalog';
  import { openForm } from '../../state/action.svelte';
  import { openCurrent } from '../../state/conflict';
  import { Resource } from '../../state/resource.svelte';
  import { setParams } from '../../state/route.svelte';
  import Badge from '../../ui/Badge.svelte';
  import Loaded from '../../ui/Loaded.svelte';
  import Panel from '../../ui/Panel.svelte';
  import Table from '../../ui/Table.svelte';
  import DropRole from './DropRole.svelte';
  import Role, { ATTRIBUTES } from './Role.svelte';

  let { role }: { role: string } = $props();

  const list = (): Promise<Entry[]> =>
    entries(`
      SELECT rolname AS name, ${ATTRIBUTES.map(([key]) => key).join(', ')}, rolinherit,
        nullif(rolconnlimit, -1) AS connections, nullif(rolvaliduntil, 'infinity') AS until,
        (SELECT string_agg(DISTINCT pg_get_userbyid(roleid), ', ') FROM pg_auth_members WHERE member = r.oid) AS groups,
        (SELECT json_agg(DISTINCT pg_get_userbyid(roleid)) FROM pg_auth_members WHERE member = r.oid) AS memberships
      FROM pg_roles r WHERE rolname !~ '^pg_' ORDER BY 1`);
  const resource = new Resource(list);

  function edit(listed: Entry): Promise<void> {
    const read = async (): Promise<Entry | undefined> => (await list()).find(({ name }) => name === listed.name);
    return openCurrent(`The role ${listed.name}`, read, listed, Role, (entry) => ({ entry }));
  }
</script>

{#snippet name({ name }: Entry)}<button
    class="link"
    aria-pressed={name === role}
    onclick={() => setParams({ role: name })}
  >
    {name}
  </button>{/snippet}
{#snippet attributes(entry: Entry)}
  <span class="row attributes">
    {#each ATTRIBUTES.filter(([key]) => entry[key] === 't') as [key, , text] (key)}<Badge
        text={text.toLowerCase()}
        tone={key === 'rolsuper' ? 'warning' : 'muted'}
      />{/each}
    {#if entry.name === 'public'}<span class="muted">Every role has its privileges.</span>{/if}
  </span>
{/snippet}
{#snippet actions(entry: Entry)}
  {#if entry.name !== 'public'}
    <span class="row">
      <button class="small" onclick={() => edit(entry)}>Edit</button>
      <button class="small" onclick={() => openForm(DropRole, { role: entry.name })}>Drop</button>
    </span>
  {/if}
{/snippet}

<Panel title="Roles" about="Choose one to see its privileges">
  {#snippet tools()}<button class="primary" onclick={() => openForm(Role, {})}>New role</button>{/snippet}
  <Loaded {resource}>
    {#snippet children(rows)}
      <Table
        rows={[...rows, { name: 'public' }]}
        empty=""
        columns={[
          { label: 'Role', key: 'name', cell: name },
          { label: 'Attributes', cell: attributes, wide: true },
          { label: 'Member of', key: 'groups' },
          { label: 'Connection limit', key: 'connections' },
          { label: 'Valid until', key: 'until' },
          { label: 'Actions', cell: actions },
        ]}
      />
    {/snippet}
  </Loaded>
</Panel>

<style>
  [aria-pressed='true'] {
    font-weight: 600;
  }
  .attributes {
    flex-wrap: wrap;
    gap: 4px 8px;
    padding: 4px 0;
    white-space: normal;
  }
</style>
