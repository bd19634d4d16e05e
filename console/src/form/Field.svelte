<!-- A labelled text, or with `choices` one of several. -->
<script lang="ts">
  interface Props {
    label: string;
    value: string;
    choices?: (string | [value: string, text: string])[];
    suggestions?: string[];
    placeholder?: string;
    hint?: string;
    /** `sql` is a line of SQL, and `lines` any number of them. */
    kind?: 'text' | 'password' | 'sql' | 'lines';
    whole?: boolean;
    disabled?: boolean;
    isInvalid?: boolean;
  }
  let {
    label,
    value = $bindable(),
    choices,
    suggestions,
    placeholder,
    hint,
    kind,
    whole,
    disabled,
    isInvalid,
  }: Props = $props();

  const id = $props.id();
  const shared = $derived({ id, disabled, 'aria-describedby': hint && `${id}-hint`, 'aria-invalid': isInvalid });
</script>

<div class={{ whole: whole || kind === 'lines' }}>
  <label for={id}>{label}</label>
  {#if choices}
    <select {...shared} bind:value>
      {#if placeholder}<option value="">{placeholder}</option>{/if}
      {#each choices.map((it) => (typeof it === 'string' ? [it, it] : it)) as [choice, text] (choice)}<option
          value={choice}
        >
          {text}
        </option>{/each}
    </select>
  {:else if kind === 'lines'}
    <textarea class="mono" spellcheck="false" {...shared} {placeholder} bind:value></textarea>
  {:else}
    <input
      class={{ mono: kind === 'sql' }}
      type={kind === 'password' ? kind : 'text'}
      autocomplete={kind === 'password' ? 'new-password' : 'off'}
      spellcheck="false"
      list={suggestions && `${id}-list`}
      {...shared}
      {placeholder}
      bind:value
    />
    {#if suggestions}<datalist id="{id}-list">
        {#each new Set(suggestions) as it (it)}<option value={it}></option>{/each}
      </datalist>{/if}
  {/if}
  {#if hint}<small id="{id}-hint" class="muted">{hint}</small>{/if}
</div>

<style>
  div {
    display: flex;
    flex-direction: column;
    gap: 2px;
    min-width: 0;
  }
  select {
    max-width: none;
  }
  textarea {
    max-height: 240px;
    field-sizing: content;
  }
  small {
    font-size: 12px;
    line-height: 16px;
  }
</style>
