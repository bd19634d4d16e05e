<script lang="ts" module>
  export type Tone = 'good' | 'warning' | 'bad' | 'muted' | 'accent';
</script>

<script lang="ts">
  let { tone = 'muted', text }: { tone?: Tone; text: string } = $props();
</script>

<span style:color="var(--{tone})">{text}</span>

<style>
  span {
    flex: none;
    padding: 1px 8px;
    border-radius: 10px;
    background: color-mix(in srgb, currentcolor 9%, var(--ground));
    font-size: 12px;
    line-height: 18px;
    white-space: nowrap;
  }
</style>
