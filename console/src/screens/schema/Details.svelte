<script lang="ts">
  import X from '@lucide/svelte/icons/x';
  import { label, type Relation } from '../../api/catalog';
  import { Resource } from '../../state/resource.svelte';
  import { href, setParams } from '../../state/route.svelte';
  import { bytes, integer } from '../../ui/format';
  import Loaded from '../../ui/Loaded.svelte';
  import { details } from './definition';
  import { structureOf } from './links';

  let { relation }: { relation: Relation } = $props();

  const resource = new Resource(() => details(relation));
</script>

<aside aria-label="Table details">
  <div class="toolbar">
    <h2 class="grow clip">{label(relation)}</h2>
    <button onclick={() => setParams({ around: relation.oid, q: undefined })}>Neighbors</button>
    <a class="button" href={href('data', { table: relation.oid })}>Rows</a>
    <a class="button" href={structureOf(relation)}>Edit</a>
    <button class="quiet" aria-label="Close" onclick={() => setParams({ table: undefined })}><X size={16} /></button>
  </div>
  <Loaded {resource}>
    {#snippet children({ facts, indexes, grants, definition })}
      <div class="padded stack">
        {#if facts.comment}<p>{facts.comment}</p>{/if}
        <dl class="facts">
          <dt>Owner</dt>
          <dd>{facts.owner}</dd>
          {#if facts.engine}
            <dt>Access method</dt>
            <dd>{facts.engine}</dd>
            <dt>Size</dt>
            <dd>{bytes(facts.bytes)}</dd>
            <dt>Estimated rows</dt>
            <dd>{integer(facts.rows)}</dd>
            <dt>Sequential scans</dt>
            <dd>{integer(facts.scans)}</dd>
          {/if}
          {#if facts.options}<dt>Options</dt>
            <dd>{facts.options}</dd>{/if}
        </dl>
        <h3>Definition</h3>
        <pre>{#each definition.split('\n') as line, at (at)}<span>{line}</span>{/each}</pre>
        {#if indexes.length}
          <h3>Index scans</h3>
          <div>
            {#each indexes as index (index.name)}<p class="row">
                <code class="grow clip">{index.name}</code>{integer(index.scans)}
              </p>{/each}
          </div>
        {/if}
        <h3>Grants</h3>
        <div>
          {#each grants as { role, privileges } (role)}<p>{role} <span class="muted">{privileges}</span></p>{:else}<p
              class="muted"
            >
              Nothing is granted to other roles.
            </p>{/each}
        </div>
      </div>
    {/snippet}
  </Loaded>
</aside>

<style>
  aside {
    flex: none;
    width: min(400px, 50%);
    overflow-y: auto;
    border-left: 1px solid var(--border);
    overflow-wrap: anywhere;
  }
  pre span {
    display: block;
    padding-left: 4ch;
    text-indent: -4ch;
  }
  h3 {
    margin: 4px 0 -8px;
  }
  @media (width < 640px) {
    aside {
      width: auto;
      height: 60%;
      border-top: 1px solid var(--border);
      border-left: 0;
    }
  }
</style>
