<!-- The state of a job, a saga, a step or a slot. -->
<script lang="ts">
  import Badge from '../../ui/Badge.svelte';

  let { state: text }: { state: string } = $props();
</script>

<Badge
  {text}
  tone={/stuck|fail|lost/.test(text)
    ? 'bad'
    : /completed|done|active/.test(text)
      ? 'good'
      : /running/.test(text)
        ? 'accent'
        : /paused|compensating/.test(text)
          ? 'warning'
          : 'muted'}
/>
