<!-- The name and the schema of an object. Without a schema, it chooses the first one that the role can create in. -->
<script lang="ts">
  import { schemas } from '../api/catalog';
  import { Resource } from '../state/resource.svelte';
  import Field from './Field.svelte';

  let { name = $bindable(), schema = $bindable() }: { name: string; schema: string } = $props();

  const all = new Resource(schemas);
  $effect(() => {
    schema ||= all.data?.[0] ?? '';
  });
  const hint = $derived(all.data?.length === 0 ? 'Your role has CREATE on no schema.' : all.error?.message);
</script>

<Field label="Name" bind:value={name} />
<Field label="Schema" choices={[...new Set([...(all.data ?? []), schema])]} {hint} bind:value={schema} />
