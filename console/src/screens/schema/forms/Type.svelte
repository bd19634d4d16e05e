<script lang="ts">
  import X from '@lucide/svelte/icons/x';
  import { Check, draft, Field, Form, Name } from '../../../form';
  import { Resource } from '../../../state/resource.svelte';
  import { ofAttributes } from '../consequences';
  import type { FormProps } from '../kind';
  import { typeNames } from './choices';
  import { alterType, createType, type UserType } from './types';

  let { entry }: FormProps = $props();

  const NOUNS: Record<string, string> = { enum: 'Label', composite: 'Attribute', domain: 'Constraint', range: '' };
  const types = new Resource(typeNames);
  const [form, old] = draft<UserType>(
    { schema: '', name: '', kind: 'enum', base: '', default: '', required: false, members: [{ name: '', sql: '' }] },
    () => entry,
  );
  const noun = $derived(NOUNS[form.kind]);
  const removed = $derived(
    old.members.flatMap(({ stored }) => (stored && !form.members.some((it) => it.stored === stored) ? stored : [])),
  );
  const hasBase = $derived(form.kind === 'domain' || form.kind === 'range');
</script>

<Form
  title={entry ? `Edit the type ${old.name}` : 'New type'}
  statements={entry ? alterType(old, form) : [createType(form)]}
  needs={[form.name, form.schema, !hasBase || form.base]}
  resources={[types]}
  consequences={old.kind === 'composite' && removed.length ? ofAttributes(old, removed) : undefined}
>
  <Name bind:name={form.name} bind:schema={form.schema} />
  <Field label="Kind" choices={Object.keys(NOUNS)} disabled={!!entry} bind:value={form.kind} />
  {#if hasBase}<Field
      label="Base type"
      kind="sql"
      suggestions={types.data}
      disabled={!!entry}
      bind:value={form.base}
    />{/if}
  {#if form.kind === 'domain'}
    <Field label="Default" kind="sql" whole bind:value={form.default} />
    <Check label="Not null" bind:checked={form.required} />
  {/if}
  {#if noun}
    {#each form.members as member, at (member)}
      {const name = $derived(`${noun} ${at + 1}`)}
      <div class="row whole">
        <input class="grow" aria-label={name} placeholder={name} bind:value={member.name} />
        {#if form.kind !== 'enum'}<input
            class="grow mono"
            aria-label="{name}, definition"
            placeholder={form.kind === 'domain' ? 'CHECK (VALUE > 0)' : 'type'}
            bind:value={member.sql}
          />{/if}
        <button
          type="button"
          class="quiet"
          aria-label="Remove {name}"
          disabled={form.kind === 'enum' && member.stored !== undefined}
          onclick={() => form.members.splice(at, 1)}
        >
          <X size={14} />
        </button>
      </div>
    {/each}
    <p class="whole">
      <button type="button" onclick={() => form.members.push({ name: '', sql: '' })}>Add {noun.toLowerCase()}</button>
    </p>
  {/if}
</Form>
