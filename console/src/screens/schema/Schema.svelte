<!-- `kinds` describes each kind of object, `Objects` lists one kind, and `forms` create and change them. -->
<script lang="ts">
  import { param } from '../../state/route.svelte';
  import Views from '../../ui/Views.svelte';
  import { OF_DATABASE } from './kinds';
  import Objects from './Objects.svelte';
  import Relationships from './Relationships.svelte';
  import Structure from './Structure.svelte';
</script>

<Views views={['Diagram', ...OF_DATABASE.map(({ title }) => title)]}>
  {#snippet children(view)}
    {const kind = $derived(OF_DATABASE.find(({ title }) => title === view))}
    {#if !kind}<Relationships />
    {:else if view === 'Tables' && param('table')}{#key param('table')}<Structure oid={param('table')} />{/key}
    {:else}<div class="page"><Objects {kind} /></div>{/if}
  {/snippet}
</Views>
