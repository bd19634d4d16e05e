<!-- The first rows as they will be loaded, below each column's type and its part in the key. -->
<script lang="ts">
  import type { ImportOptions, Preview } from '../../api/files';
  import { Resource } from '../../state/resource.svelte';
  import { typeNames } from '../schema/forms/choices';

  let { preview, options = $bindable() }: { preview: Preview; options: ImportOptions } = $props();

  const MAX_CHARS = 200;
  const id = $props.id();
  const types = new Resource(typeNames);

  const typeOf = (name: string): string =>
    options.types?.find((it) => it.startsWith(`${name}=`))?.slice(name.length + 1) ?? '';

  function setType(name: string, type: string): void {
    const others = options.types?.filter((it) => !it.startsWith(`${name}=`)) ?? [];
    options.types = type ? [...others, `${name}=${type}`] : others;
  }

  function setKey(name: string, isInKey: boolean): void {
    const others = options.key?.filter((it) => it !== name) ?? [];
    options.key = isInKey ? [...others, name] : others;
  }
</script>

<!-- svelte-ignore a11y_no_noninteractive_tabindex (The keyboard must be able to scroll it.) -->
<section class="card" aria-label="Preview" tabindex="0">
  <table>
    <thead>
      <tr>
        {#each preview.columns as { name, source, type }, at (at)}
          <th>
            <div class="row">
              <strong class="grow clip" title={source}>{name}</strong>
              {#if !preview.exists || options.mode === 'upsert'}
                <label class="row muted">
                  <input
                    type="checkbox"
                    aria-label="{name} is in the key"
                    bind:checked={() => !!options.key?.includes(name), (on) => setKey(name, on)}
                  />key
                </label>
              {/if}
            </div>
            {#if preview.exists}<code class="muted">{type}</code>
            {:else}<input
                class="mono"
                aria-label="Type of {name}"
                list={id}
                placeholder={type}
                bind:value={() => typeOf(name), (type) => setType(name, type)}
              />{/if}
          </th>
        {/each}
      </tr>
    </thead>
    <tbody class="mono">
      {#each preview.sample as row, line (line)}
        <tr>
          {#each row as value, at (at)}<td class="clip">
              {#if value === null}<i class="muted">NULL</i>{:else}{value.slice(0, MAX_CHARS)}{/if}
            </td>{/each}
        </tr>
      {/each}
    </tbody>
  </table>
</section>
<datalist {id}>
  {#each types.data ?? [] as type (type)}<option value={type}></option>{/each}
</datalist>
{#if !preview.exists && !options.collection && !options.key?.length}<p class="muted">
    Choose a key if you want to edit the rows in the console.
  </p>{/if}

<style>
  section {
    max-height: 250px;
    overflow: auto;
  }
  table {
    width: 100%;
    border-collapse: collapse;
  }
  th,
  td {
    max-width: 260px;
    padding: 3px 10px;
    text-align: left;
  }
  th {
    position: sticky;
    top: 0;
    min-width: 130px;
    padding-block: 6px;
    background: var(--panel);
    font-weight: 400;
  }
  td {
    border-top: 1px solid var(--border);
  }
  input.mono {
    width: 100%;
    margin-top: 4px;
  }
</style>
