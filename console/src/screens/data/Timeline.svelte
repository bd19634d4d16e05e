<!-- Chooses the earlier time at which a table is read. It is the URL's parameter `at`. -->
<script lang="ts">
  import { query } from '../../api/catalog';
  import { parseTime, utc } from '../../sql/time';
  import { Resource } from '../../state/resource.svelte';
  import { param, setParams } from '../../state/route.svelte';
  import { seconds } from '../../ui/format';

  /** Seconds: the default of `--gc-ttl`. */
  const SPAN = 600;
  /** The slider counts from the server's clock, and gives a timestamp, so that all pages show the same moment. */
  const clock = new Resource(async () => {
    const [{ now }] = await query<{ now: string }>('SELECT extract(epoch FROM now()) AS now');
    return Math.floor(Number(now));
  });
  // An interval such as `-10s` becomes a timestamp at once. Otherwise it would move on, and deleted rows would drop out of view.
  new Resource(async () => {
    const at = param('at');
    if (!at.trim().startsWith('-')) return;
    const [{ time }] = await query<{ time: string }>('SELECT extract(epoch FROM now() + $1::interval) AS time', [at]);
    if (param('at') === at) setParams({ at: utc(Number(time) * 1000) });
  });
  const chosen = $derived(parseTime(param('at')) / 1000);
  let offset = $derived(Math.round(chosen - (clock.data ?? NaN)) || 0);

  function choose(): void {
    if (clock.data) setParams({ at: utc((clock.data + offset) * 1000) });
  }
</script>

<div class="toolbar">
  <label class="row">
    As of, UTC <input
      class="mono"
      size="30"
      value={param('at')}
      onchange={(event) => setParams({ at: event.currentTarget.value })}
    />
  </label>
  <span class="muted">−{seconds(SPAN)}</span>
  <input
    class="grow"
    type="range"
    aria-label="Seconds from now"
    min={-SPAN}
    max="0"
    disabled={!clock.data}
    bind:value={offset}
    onchange={choose}
  />
  <span class="muted">now</span>
</div>

<style>
  div {
    background: var(--panel);
  }
</style>
