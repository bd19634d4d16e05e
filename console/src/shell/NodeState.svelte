<script lang="ts">
  import { status } from '../api/node';
  import { POLL_MS, Resource } from '../state/resource.svelte';
  import Badge from '../ui/Badge.svelte';

  const node = new Resource(status, POLL_MS);
</script>

<span class="row" role="status">
  {#if node.error}<Badge tone="bad" text="Node unreachable" />
  {:else if node.data?.leader === null}<Badge tone="bad" text="No leader" />
  {:else if node.data?.ready}<Badge tone="good" text="Node {node.data.node} ready" />
  {:else if node.data}<Badge tone="warning" text="Node {node.data.node} not ready" />{/if}
</span>
