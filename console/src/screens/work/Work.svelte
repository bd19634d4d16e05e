<script lang="ts">
  import Jobs from './Jobs.svelte';
  import Sagas from './Sagas.svelte';
</script>

<div class="page"><Jobs /><Sagas /></div>
