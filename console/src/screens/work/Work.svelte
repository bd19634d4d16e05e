<script lang="ts">
  import Jobs from './Jobs.svelte';
  import Sagas from './Sagas.svelte';
  import Slots from './Slots.svelte';
</script>

<div class="page"><Jobs /><Sagas /><Slots /></div>
