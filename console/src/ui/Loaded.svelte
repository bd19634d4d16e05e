<!-- The states of a resource: loading, failed, forbidden, stale or current. -->
<script lang="ts" generics="T">
  import type { Snippet } from 'svelte';
  import type { Resource } from '../state/resource.svelte';
  import ErrorBox from './ErrorBox.svelte';
  import { ago } from './format';

  /** `needs` says who may see the data. */
  let { resource, needs, children }: { resource: Resource<T>; needs?: string; children: Snippet<[T]> } = $props();
</script>

{#if resource.data !== undefined}
  {#if resource.isStale}
    <p class="note stale" role="status">
      Stale: loaded {ago((resource.triedAt - resource.loadedAt) / 1000)}. {resource.error?.message ??
        'The refresh has not ended yet.'}
    </p>
  {/if}
  {@render children(resource.data)}
{:else if resource.error?.code === '42501' && needs}
  <p class="empty">Your role cannot see this. It needs {needs}.</p>
{:else if resource.error}
  <div class="padded"><ErrorBox error={resource.error} retry={() => resource.reload()} /></div>
{:else}
  <div class="skeleton" aria-busy="true"></div>
{/if}

<style>
  .stale {
    background: color-mix(in srgb, var(--warning) 10%, var(--ground));
    color: var(--warning);
  }
  .skeleton {
    height: 44px;
    margin: 12px;
    border-radius: var(--radius);
    background: var(--panel);
    animation: appear 0.2s 0.2s backwards;
  }
  @keyframes appear {
    from {
      opacity: 0;
    }
  }
</style>
