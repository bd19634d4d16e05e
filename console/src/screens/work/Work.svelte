<script lang="ts">
  import Backups from './Backups.svelte';
  import Jobs from './Jobs.svelte';
  import Sagas from './Sagas.svelte';
</script>

<div class="page"><Jobs /><Sagas /><Backups /></div>
