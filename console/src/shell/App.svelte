<script lang="ts">
  import { login } from '../state/login.svelte';
  import Frame from './Frame.svelte';
  import Login from './Login.svelte';
</script>

{#if login.current}
  {#key login.current.token}<Frame user={login.current.user} version={login.current.version} />{/key}
{:else}
  <Login />
{/if}
