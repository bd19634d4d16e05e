<script lang="ts">
  import type { Snippet } from 'svelte';

  let { title, about, tools, children }: { title: string; about?: string; tools?: Snippet; children: Snippet } =
    $props();
</script>

<section class="card" aria-label={title}>
  <header class="toolbar">
    <h2>{title}</h2>
    <span class="muted grow clip">{about}</span>
    {@render tools?.()}
  </header>
  {@render children()}
</section>

<style>
  section {
    overflow: hidden;
  }
  header {
    min-height: 45px;
  }
  @media (width < 640px) {
    /* A description that does not fit beside the title gets a line of its own. */
    span {
      flex-basis: auto;
      white-space: normal;
    }
  }
</style>
