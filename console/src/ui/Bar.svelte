<script lang="ts">
  /** `share` is from 0 to 1. */
  let { share, text }: { share: number; text: string } = $props();
</script>

<span class="bar">
  {text}
  <span class="track"><span style:width="{Math.min(share || 0, 1) * 100}%"></span></span>
</span>

<style>
  .bar {
    display: inline-flex;
    align-items: center;
    gap: 8px;
    white-space: nowrap;
    font-variant-numeric: tabular-nums;
  }
  .track {
    display: flex;
    width: 72px;
    height: 6px;
    overflow: hidden;
    border-radius: 3px;
    background: var(--border);
  }
  .track span {
    background: var(--accent);
  }
</style>
