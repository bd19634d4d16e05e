<script lang="ts">
  import type { Snippet } from 'svelte';
  import Confirm from '../shell/Confirm.svelte';
  import type { Optional } from '../sql/quote';
  import { pending, type Action, type Step } from '../state/action.svelte';
  import type { Resource } from '../state/resource.svelte';
  import ErrorBox from '../ui/ErrorBox.svelte';

  interface Props extends Omit<Action, 'steps'> {
    statements: (Optional | Step)[];
    /** There is no statement until each of these has a value. */
    needs?: unknown[];
    /** The fields offer what these have loaded. */
    resources?: Resource<unknown>[];
    wide?: boolean;
    placeholder?: string;
    children: Snippet;
  }
  let { statements, needs = [], resources = [], wide, placeholder, children, ...action }: Props = $props();

  const steps = $derived(
    needs.every(Boolean) ? statements.flatMap((sql) => (!sql ? [] : typeof sql === 'string' ? { sql } : sql)) : [],
  );
  const failure = $derived(resources.find(({ error }) => error)?.error);
</script>

<Confirm
  action={{ verify: pending.form?.verify, ...action, steps }}
  {wide}
  {placeholder}
  onclose={() => (pending.form = undefined)}
>
  {#if failure}<div class="whole"><ErrorBox error={failure} /></div>{/if}
  {@render children()}
</Confirm>
