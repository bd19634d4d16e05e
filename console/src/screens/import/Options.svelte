<!-- The options of an import. The server detects those that are left empty. -->
<script lang="ts">
  import { tick } from 'svelte';
  import { schemas, type Relation } from '../../api/catalog';
  import type { ImportOptions, Preview } from '../../api/files';
  import { Check, Field } from '../../form';
  import { Resource } from '../../state/resource.svelte';

  interface Props {
    options: ImportOptions;
    preview?: Preview;
    tables?: Relation[];
    /** An error has named this option as its remedy. */
    wanted?: string;
  }
  let { options = $bindable(), preview, tables = [], wanted }: Props = $props();

  interface Control {
    key: keyof ImportOptions;
    label: string;
    choices?: Record<string, string>;
    suggestions?: string[];
    parse?: (text: string) => unknown;
  }

  const count = (text: string): number => Number(text.replace(/\D/g, ''));
  /** The comma of `numeric(10,2)` separates nothing. */
  const list = (text: string): string[] => text.split(/,(?![^(]*\))/);
  const allSchemas = new Resource(schemas);
  const destination: Control[] = $derived([
    {
      key: 'table',
      label: 'Table',
      suggestions: tables.filter(({ schema }) => schema === (options.schema ?? 'public')).map(({ name }) => name),
    },
    { key: 'schema', label: 'Schema', suggestions: allSchemas.data },
    {
      key: 'mode',
      label: 'Mode',
      choices: {
        create: 'New table',
        append: 'Append rows',
        upsert: 'Update or insert by key',
        replace: 'Replace all rows',
      },
    },
    ...(!preview?.sheets.length && !('sheet' in options) && wanted !== 'sheet'
      ? []
      : [{ key: 'sheet' as const, label: 'Sheet', suggestions: preview?.sheets }]),
  ]);
  const READING: Control[] = [
    {
      key: 'format',
      label: 'Format',
      choices: { csv: 'CSV', tsv: 'TSV', xlsx: 'Excel', json: 'JSON', jsonl: 'JSON Lines', parquet: 'Parquet' },
    },
    {
      key: 'encoding',
      label: 'Encoding',
      suggestions: ['utf-8', 'utf-16le', 'windows-1252', 'windows-1251', 'shift_jis'],
    },
    { key: 'delimiter', label: 'Delimiter', suggestions: [',', ';', 'tab', '|'] },
    { key: 'quote', label: 'Quote', suggestions: ['"', "'", 'none'] },
    {
      key: 'header',
      label: 'Header',
      choices: { true: 'Column names', false: 'None' },
      parse: (text) => text === 'true',
    },
    { key: 'skip', label: 'Lines to skip at the top', parse: count },
    { key: 'skip_footer', label: 'Lines to skip at the end', parse: count },
    { key: 'null', label: 'Texts that mean NULL', suggestions: ['NA,N/A,-'], parse: list },
    { key: 'decimal', label: 'Numbers', choices: { point: '1,234.5', comma: '1.234,5' } },
    {
      key: 'date_order',
      label: 'Date order',
      choices: { dmy: 'day, month, year', mdy: 'month, day, year', ymd: 'year, month, day' },
    },
    { key: 'records', label: 'JSON field with the rows' },
    { key: 'ignore', label: 'Columns to leave out', parse: list },
    { key: 'key', label: 'Key columns', parse: list },
    { key: 'types', label: 'Types, as in zip=text', parse: list },
  ];
  const FLAGS = [
    ['keep_all_rows', 'Keep empty and total rows'],
    ['keep_names', 'Keep the spelling of names'],
    ['skip_errors', 'Skip rows with errors'],
    ['collection', 'Load as documents'],
  ] as const;

  let isOpen = $state(false);
  $effect(() => {
    if (!READING.some(({ key }) => key === wanted)) return;
    isOpen = true;
    // The user may be typing in another field.
    void tick().then(() => document.querySelector('dialog [aria-invalid=true]')?.scrollIntoView({ block: 'nearest' }));
  });
</script>

{#snippet field({ key, label, choices, suggestions, parse = String }: Control)}
  {const detected = $derived(options[key] === undefined ? String(preview?.options[key] ?? '') : '')}
  <Field
    {label}
    {suggestions}
    choices={choices && Object.entries(choices)}
    placeholder={key === 'mode'
      ? undefined
      : choices && detected
        ? `automatic: ${choices[detected]}`
        : detected || 'automatic'}
    isInvalid={key === wanted}
    bind:value={
      () => String(options[key] ?? (key === 'mode' ? 'create' : '')),
      (text) => Object.assign(options, { [key]: text ? parse(text) : undefined })
    }
  />
{/snippet}

<div class="fields">
  {#each destination as it (it.key)}{@render field(it)}{/each}
</div>
<details bind:open={isOpen}>
  <summary>How the file is read</summary>
  <div class="fields">
    {#each READING as it (it.key)}{@render field(it)}{/each}
  </div>
</details>
<div class="fields">
  {#each FLAGS as [key, label] (key)}<Check
      {label}
      bind:checked={() => !!options[key], (on) => (options[key] = on)}
    />{/each}
</div>

<style>
  .fields {
    grid-template-columns: repeat(4, minmax(0, 1fr));
  }
  details .fields {
    margin-top: 8px;
  }
  summary {
    padding: 2px 0;
    color: var(--accent);
    cursor: pointer;
  }
</style>
