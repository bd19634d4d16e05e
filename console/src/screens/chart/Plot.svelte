<!-- Draws each series as one path, and shows the exact values of the point that is nearest to the pointer. -->
<script lang="ts">
  import { scaleLinear, scaleUtc } from 'd3-scale';
  import { seriesColor } from '../../ui/colors';
  import type { Plotted } from './series';

  let { kind, plotted }: { kind: string; plotted: Plotted } = $props();

  const MARGIN = { top: 14, right: 32, bottom: 32 };
  const CHAR_WIDTH = 6.6;
  const MIN_LABEL_WIDTH = 72;
  const MAX_BAR_WIDTH = 56;
  /** A line with more points than this has dots only where a point stands alone. */
  const MAX_DOTS = 60;

  let [width, height] = $state([0, 0]);
  let pointer = $state.raw<{ x: number; y: number }>();

  const { axis, categories, series } = $derived(plotted);
  const points = $derived(series.flatMap(({ points }) => points).filter(({ y }) => !Number.isNaN(y)));

  function extent(values: number[]): [number, number] {
    const [min, max] = [values.reduce((a, b) => Math.min(a, b)), values.reduce((a, b) => Math.max(a, b))];
    return min < max ? [min, max] : [min - 1, max + 1];
  }

  /** Midnight is labelled with its date, and any other tick with its time of day. */
  function timeLabel(tick: Date): string {
    const [date, time] = tick.toISOString().slice(0, -1).split('T');
    return time === '00:00:00.000' ? date : time.replace(/(:00)?\.000$/, '');
  }

  const yCount = $derived(Math.max(height / 60, 2));
  const y = $derived(
    scaleLinear(extent([...points.map(({ y }) => y), ...(kind === 'Bar' ? [0] : [])]), [
      height - MARGIN.bottom,
      MARGIN.top,
    ]).nice(yCount),
  );
  const yTicks = $derived(y.ticks(yCount).map((at) => ({ at, text: y.tickFormat(yCount)(at) })));
  const left = $derived(24 + CHAR_WIDTH * Math.max(1, ...yTicks.map(({ text }) => text.length)));
  const x = $derived(
    scaleLinear(axis === 'category' ? [-0.5, categories.length - 0.5] : extent(points.map(({ x }) => x)), [
      left + 12,
      width - MARGIN.right - 12,
    ]),
  );
  const xTicks = $derived.by(() => {
    const [count, times] = [width / 120, scaleUtc().domain(x.domain())];
    if (axis === 'number') return x.ticks(count).map((at) => ({ at, text: x.tickFormat(count, 'f')(at) }));
    if (axis === 'time') return times.ticks(count).map((at) => ({ at: +at, text: timeLabel(at) }));
    const every = Math.ceil(MIN_LABEL_WIDTH / (x(1) - x(0)));
    const chars = Math.floor((x(every) - x(0)) / CHAR_WIDTH);
    return categories.flatMap((text, at) =>
      at % every ? [] : { at, text: text.length > chars ? `${text.slice(0, chars - 2)}…` : text },
    );
  });

  const barWidth = $derived(kind === 'Bar' ? Math.min(((x(1) - x(0)) * 0.8) / series.length, MAX_BAR_WIDTH) : 0);
  const drawn = $derived(
    series.map(({ name, points }, at) =>
      points.map((it) =>
        Number.isNaN(it.y)
          ? undefined
          : { ...it, name, x: x(it.x) + (at - (series.length - 1) / 2) * barWidth, y: y(it.y) },
      ),
    ),
  );
  const nearest = $derived.by(() => {
    const from = pointer;
    if (!from) return undefined;
    const distance = (it: typeof from): number => Math.hypot(it.x - from.x, kind === 'Bar' ? 0 : it.y - from.y);
    return drawn
      .flat()
      .filter((it) => !!it)
      .reduce((best, it) => (distance(it) < distance(best) ? it : best));
  });

  type Line = (typeof drawn)[number];
  const bars = (line: Line): string => line.map((it) => it && `M${it.x},${y(0)}V${it.y}`).join('');
  const stroke = (line: Line): string =>
    line.map((it, at) => it && `${line[at - 1] ? 'L' : 'M'}${it.x},${it.y}`).join('');
  function dots(line: Line): string {
    const hasDot = (at: number): boolean =>
      kind === 'Scatter' || line.length <= MAX_DOTS || !(line[at - 1] || line[at + 1]);
    return line.map((it, at) => (it && hasDot(at) ? `M${it.x},${it.y}h0` : '')).join('');
  }
</script>

<div class="plot" bind:clientWidth={width} bind:clientHeight={height}>
  {#if width}
    <svg
      role="img"
      aria-label="{kind} chart"
      onpointermove={(event) => (pointer = { x: event.offsetX, y: event.offsetY })}
      onpointerleave={() => (pointer = undefined)}
    >
      {#each yTicks as { at, text }, index (index)}
        <path d="M{left},{Math.round(y(at)) + 0.5}H{width - MARGIN.right}" stroke="var(--border)" />
        <text x={left - 8} y={y(at) + 4} text-anchor="end">{text}</text>
      {/each}
      {#each xTicks as { at, text }, index (index)}<text x={x(at)} y={height - 12} text-anchor="middle">
          {text}
        </text>{/each}
      {#each drawn as line, at (at)}
        <g fill="none" stroke="var({seriesColor(at)})">
          {#if kind === 'Bar'}<path d={bars(line)} stroke-width={barWidth * 0.94} />
          {:else}<path d={dots(line)} stroke-width={kind === 'Line' ? 6 : 8} stroke-linecap="round" />{/if}
          {#if kind === 'Line'}<path d={stroke(line)} stroke-width="2" stroke-linejoin="round" />{/if}
        </g>
      {/each}
      {#if nearest}<circle
          cx={nearest.x}
          cy={nearest.y}
          r="5"
          fill="var(--ground)"
          stroke="var(--text)"
          stroke-width="2"
        />{/if}
    </svg>
  {/if}
  {#if nearest}
    <div
      class="card"
      role="tooltip"
      style:left="{nearest.x}px"
      style:top="{Math.min(nearest.y, height - 60)}px"
      style:translate={nearest.x > width / 2 ? 'calc(-100% - 12px)' : '12px'}
    >
      <p class="muted clip">{nearest.label}</p>
      <p class="row"><span class="clip">{nearest.name}</span> <strong class="mono">{nearest.value}</strong></p>
    </div>
  {/if}
</div>

<style>
  .plot {
    position: relative;
    flex: 1;
    overflow: hidden;
  }
  svg {
    position: absolute;
    width: 100%;
    height: 100%;
  }
  svg *,
  .card {
    pointer-events: none;
  }
  text {
    fill: var(--muted);
    font-size: 11px;
  }
  .card {
    position: absolute;
    width: max-content;
    max-width: 45%;
    padding: 4px 10px;
    background: var(--ground);
  }
</style>
