<script lang="ts">
  import Download from '@lucide/svelte/icons/download';
  import type { Column, Value } from '../api/session';
  import { download, toCsv, toJson } from '../sql/values';

  let { name, columns, rows }: { name: string; columns: Column[]; rows: Value[][] } = $props();
</script>

{#each Object.entries({ csv: toCsv, json: toJson }) as [format, encode] (format)}
  <button
    class="quiet"
    title="Download these rows"
    onclick={() => download(`${name}.${format}`, encode(columns, rows))}
  >
    <Download size={14} />{format.toUpperCase()}
  </button>
{/each}
