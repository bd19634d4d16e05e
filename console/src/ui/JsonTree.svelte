<!-- The members of a JSON object or array. A nested one is read when it is opened. -->
<script lang="ts">
  import { SvelteSet } from 'svelte/reactivity';
  import { isContainer, members } from '../sql/json';
  import { integer } from './format';
  import JsonTree from './JsonTree.svelte';

  let { json }: { json: string } = $props();

  const PAGE = 100;
  const PREVIEW_CHARS = 120;
  /** A longer string is opened like a container. */
  const MAX_INLINE_CHARS = 500;

  const all = $derived(members(json));
  const opened = new SvelteSet<number>();
  let limit = $state(PAGE);
</script>

<ul class="mono">
  {#each all.slice(0, limit) as { key, value }, at (at)}
    <li>
      {#if isContainer(value) ? !/^.\s*.$/.test(value) : value.length > MAX_INLINE_CHARS}
        <details ontoggle={(event) => (event.currentTarget.open ? opened.add(at) : opened.delete(at))}>
          <summary class="clip">
            <span class="key">{key ?? at}:</span>
            {#if !opened.has(at)}<span class="muted">
                {value.slice(0, PREVIEW_CHARS)}{value.length > PREVIEW_CHARS ? '…' : ''}
              </span>{/if}
          </summary>
          {#if opened.has(at)}
            <div class="nested">
              {#if isContainer(value)}<JsonTree json={value} />{:else}{value}{/if}
            </div>
          {/if}
        </details>
      {:else}
        <p><span class="key">{key ?? at}:</span> {value}</p>
      {/if}
    </li>
  {/each}
  {#if all.length > limit}
    <li>
      <p>
        <button type="button" class="link" onclick={() => (limit += 5 * PAGE)}>
          Show more of {integer(all.length)}
        </button>
      </p>
    </li>
  {/if}
</ul>

<style>
  ul {
    margin: 0;
    padding: 0;
    list-style: none;
    line-height: 24px;
    overflow-wrap: anywhere;
  }
  p {
    padding-left: 13px;
    white-space: pre-wrap;
  }
  summary {
    cursor: pointer;
  }
  .key {
    color: var(--accent);
  }
  .nested {
    margin-left: 4px;
    padding-left: 12px;
    border-left: 1px solid var(--border);
  }
</style>
