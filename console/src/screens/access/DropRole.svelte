<script lang="ts">
  import { roles } from '../../api/catalog';
  import { Field, Form } from '../../form';
  import { identifier } from '../../sql/quote';
  import { Resource } from '../../state/resource.svelte';
  import { setParams } from '../../state/route.svelte';

  let { role }: { role: string } = $props();

  const others = new Resource(roles);
  // There is no default, because the role's views and SECURITY DEFINER functions then act with the new owner's privileges.
  let owner = $state('');
  const statements = $derived([
    owner && `REASSIGN OWNED BY ${identifier(role)} TO ${identifier(owner)}`,
    owner && `DROP OWNED BY ${identifier(role)}`,
    `DROP ROLE ${identifier(role)}`,
  ]);
</script>

<Form
  title="Drop the role {role}"
  {statements}
  typedName={role}
  resources={[others]}
  onDone={() => setParams({ role: undefined })}
>
  <Field
    label="New owner of its objects"
    whole
    placeholder="Nobody: fail if it has objects or privileges"
    choices={others.data?.filter((it) => it !== role) ?? []}
    hint="In this database, the role also loses its privileges and policies. Its views and SECURITY DEFINER functions then act as the new owner."
    bind:value={owner}
  />
</Form>
