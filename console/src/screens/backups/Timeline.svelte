<!-- Backups, the spans that the archive covers, and a slider that chooses a restorable time. -->
<script lang="ts">
  import { label } from '../../api/catalog';
  import { utc } from '../../sql/time';
  import { pointAt, type Backup, type Loss, type RestorePoint } from './points';

  let { backups, losses, onrestore }: { backups: Backup[]; losses: Loss[]; onrestore: (point: RestorePoint) => void } =
    $props();

  const STEPS = 1000;
  const start = $derived(backups[0].time);
  const end = $derived(
    Math.max(start + 1000, ...backups.map((it) => it.until ?? it.time), ...losses.map((it) => it.time)),
  );
  const spans = $derived(backups.filter(({ until }, at) => until && until !== backups[at - 1]?.until));
  const share = (time: number): number => (time - start) / (end - start);

  /** Without a time, the slider stays at the newest state. */
  let chosen = $state<number>();
  const point = $derived((chosen && pointAt(backups, Math.max(chosen, start))) || {});
  const text = $derived(point.time ? `${point.backup ? 'The backup of ' : ''}${utc(point.time)}` : 'The newest state');
</script>

<div class="timeline">
  <div class="track" aria-hidden="true">
    {#each spans as { id, time, until = time } (id)}<i
        class="archive"
        style:left="{share(time) * 100}%"
        style:width="{(share(until) - share(time)) * 100}%"
      ></i>{/each}
    {#each backups as { id, kind, time } (id)}<i
        class={kind}
        style:left="{share(time) * 100}%"
        title="{kind}, {utc(time)}"
      ></i>{/each}
    {#each losses as loss (loss)}<i
        class="loss"
        style:left="{share(loss.time) * 100}%"
        title="{loss.command} {label(loss)}"
      ></i>{/each}
  </div>
  <input
    type="range"
    aria-label="Time to restore"
    aria-valuetext={text}
    max={STEPS}
    bind:value={
      () => Math.round(share(chosen ?? end) * STEPS),
      (step) => (chosen = step < STEPS ? Math.round(start + ((end - start) * step) / STEPS) : undefined)
    }
  />
  <div class="row muted"><span class="grow">{utc(start).slice(0, 19)}</span>{utc(end).slice(0, 19)}</div>
</div>
<div class="footer">
  <span class="key"><i class="full"></i>full backup</span>
  <span class="key"><i class="incremental"></i>incremental</span>
  <span class="key"><i class="archive"></i>any second</span>
  <span class="key"><i class="loss"></i>table dropped or truncated</span>
  <span class="grow"></span>
  <strong>{text}</strong>
  <button class="primary" onclick={() => onrestore(point)}>Restore</button>
</div>

<style>
  .timeline {
    padding: 20px 16px 12px;
  }
  .track {
    position: relative;
    display: flex;
    align-items: center;
    height: 20px;
    margin: 0 8px 12px;
    background: var(--panel);
  }
  .track i {
    position: absolute;
  }
  input {
    width: 100%;
  }
  i {
    width: 3px;
    height: 16px;
    border-radius: 2px;
    background: var(--accent);
  }
  .key {
    display: flex;
    gap: 8px;
    align-items: center;
    margin-right: 8px;
  }
  .full {
    width: 5px;
    height: 28px;
  }
  .archive {
    width: 20px;
    height: 20px;
    background: color-mix(in srgb, var(--good) 35%, var(--ground));
  }
  .loss {
    width: 10px;
    height: 10px;
    background: var(--bad);
    rotate: 45deg;
  }
  strong {
    color: var(--text);
    font-variant-numeric: tabular-nums;
  }
</style>
