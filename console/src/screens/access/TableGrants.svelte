<script lang="ts">
  import { attributes, type Entry } from '../../api/catalog';
  import { Form } from '../../form';
  import { grantee, identifier } from '../../sql/quote';
  import { unchanged } from '../../state/conflict';
  import { Resource } from '../../state/resource.svelte';
  import { changeGrants, difference, OF_COLUMNS, OF_TABLES, WHOLE_TABLE, type Grants } from './changes';
  import { directGrants, missingSequences } from './grants';
  import { ofTable } from './objections';

  let { role, table }: { role: string; table: Entry } = $props();

  const resource = new Resource(() =>
    Promise.all([directGrants(table.oid, role), attributes(table.oid), missingSequences(table.oid, role)]),
  );
  const [old, columns = [], sequences = []] = $derived(resource.data ?? []);
  let wanted = $derived(old);

  const statements = $derived.by(() => {
    if (!old || !wanted) return [];
    const added = difference(wanted, old);
    return [
      ...changeGrants(table.name, role, old, wanted),
      added.length > 0 &&
        table.reaches === 'f' &&
        `GRANT USAGE ON SCHEMA ${identifier(table.schema)} TO ${grantee(role)}`,
      added.some((it) => it.startsWith('INSERT')) &&
        sequences.length > 0 &&
        `GRANT USAGE ON SEQUENCE ${sequences.join(', ')} TO ${grantee(role)}`,
    ];
  });

  function toggle(grants: Grants, privilege: string, name: string): void {
    const names = grants[privilege];
    wanted = { ...grants, [privilege]: names.includes(name) ? names.filter((it) => it !== name) : [...names, name] };
  }
</script>

{#snippet line(grants: Grants, name: string)}
  <tr>
    <th scope="row" class="clip">
      {#if name}{name}{:else}<strong>Whole table</strong>{/if}
    </th>
    {#each OF_TABLES as privilege (privilege)}
      {const isImplied = $derived(!!name && grants[privilege].includes(WHOLE_TABLE))}
      <td>
        {#if !name || OF_COLUMNS.includes(privilege)}<input
            type="checkbox"
            aria-label="{privilege} on {name || 'the whole table'}"
            disabled={isImplied}
            bind:checked={() => isImplied || grants[privilege].includes(name), () => toggle(grants, privilege, name)}
          />{/if}
      </td>
    {/each}
  </tr>
{/snippet}

<Form
  title="Privileges of {role} on {table.name}"
  wide
  {statements}
  resources={[resource]}
  verify={unchanged(`What ${role} is granted on this table`, old, () => directGrants(table.oid, role))}
  objections={old && wanted && ofTable(table.oid, role, old, wanted)}
  note="These are its direct grants. It also has those of PUBLIC and of the roles that it inherits from."
>
  {#if wanted}
    <table class="controls whole">
      <thead>
        <tr>
          <td></td>{#each OF_TABLES as it (it)}<th scope="col">{it}</th>{/each}
        </tr>
      </thead>
      <tbody>
        {@render line(wanted, WHOLE_TABLE)}
        {#each columns as { name } (name)}{@render line(wanted, name)}{/each}
      </tbody>
    </table>
  {/if}
</Form>

<style>
  table {
    table-layout: fixed;
  }
  thead td {
    width: 22%;
  }
  tr:not(thead *) {
    border-top: 1px solid var(--border);
  }
</style>
