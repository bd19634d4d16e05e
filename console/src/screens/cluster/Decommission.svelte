<script lang="ts">
  import { Check, Form } from '../../form';

  let { id, remaining, note }: { id: string; remaining: number; note: string } = $props();

  let allowsFewer = $state(false);
</script>

<Form
  title="Decommission node {id}"
  statements={[`SELECT pg_decommission_node(${id}, ${allowsFewer})`]}
  {note}
  typedName="node {id}"
>
  <p class="whole">
    Other nodes take over its vote and its replicas. Then it exits, and its data directory cannot be used again. Until
    then, Recommission cancels the removal.
  </p>
  {#if remaining < 3}<Check
      label="Allow fewer than three nodes, although the cluster then stops if its leader fails"
      whole
      bind:checked={allowsFewer}
    />{/if}
</Form>
