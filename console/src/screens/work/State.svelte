<!-- The state of a job, a saga or a step. -->
<script lang="ts">
  import Badge from '../../ui/Badge.svelte';

  let { state: text }: { state: string } = $props();
</script>

<Badge
  {text}
  tone={/stuck|fail/.test(text)
    ? 'bad'
    : /completed|done|active/.test(text)
      ? 'good'
      : /running/.test(text)
        ? 'accent'
        : /paused|compensating/.test(text)
          ? 'warning'
          : 'muted'}
/>
