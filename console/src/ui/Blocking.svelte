<!-- Says what a change keeps other sessions from doing. -->
<script lang="ts">
  import type { Level } from '../sql/locks';
  import Badge, { type Tone } from './Badge.svelte';

  let { level }: { level: Level } = $props();

  const TEXTS: Record<Level, [Tone, string, string]> = {
    nothing: ['good', 'Does not block writers', ''],
    rows: ['good', 'Locks only these rows', 'Writers of other rows go on.'],
    briefly: ['good', 'Blocks writers briefly', 'It needs a short exclusive lock at the end.'],
    rewrite: [
      'warning',
      'May block writers',
      'The table is rewritten online, but not if it has partitions, or deferrable or exclusion constraints, if the column is an identity or in a foreign key, or if the conversion is not immutable.',
    ],
    referenced: [
      'warning',
      'May block writers',
      'Those of the tables that its foreign keys refer to wait until it ends.',
    ],
    dependents: ['warning', 'May block writers', 'Tables that use this object can be locked until it ends.'],
    writers: ['warning', 'Blocks writers', 'They wait until it ends. Queries go on.'],
    everything: ['warning', 'Blocks readers and writers', 'Those of the affected tables wait until it ends.'],
  };
  const [tone, text, detail] = $derived(TEXTS[level]);
</script>

<p class="muted"><Badge {tone} {text} /> {detail}</p>
