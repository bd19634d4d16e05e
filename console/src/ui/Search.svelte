<!-- A text filter that lives in the URL's parameter `q`. -->
<script lang="ts" module>
  import { param, setParams } from '../state/route.svelte';

  export function matches(...texts: (string | null)[]): boolean {
    return texts.some((text) => text?.toLowerCase().includes(param('q').toLowerCase()));
  }
</script>

<script lang="ts">
  let { label }: { label: string } = $props();
</script>

<input type="search" aria-label={label} placeholder={label} bind:value={() => param('q'), (q) => setParams({ q })} />
