<!-- A time series chart. All charts share a cursor; dragging zooms, and a double click zooms out. -->
<script lang="ts">
  import { MediaQuery } from 'svelte/reactivity';
  import uPlot from 'uplot';
  import type { Mark } from '../api/history';
  import type { Schemas } from '../api/http';
  import { seriesColor } from './colors';
  import { amount, bytes, type Measure } from './format';

  interface Props {
    title: string;
    history: Schemas['History'];
    /** Labels by series name. */
    series: Record<string, string>;
    format: (value: Measure) => string;
    marks?: Mark[];
    /** The series are peers, and may be many. */
    isComparison?: boolean;
  }
  let { title, history, series, format, marks = [], isComparison }: Props = $props();

  const HEIGHT = 168;
  const BYTE_STEPS = Array.from({ length: 50 }, (_, power) => 2 ** power);
  const WHOLE_STEPS = Array.from({ length: 10 }, (_, power) => [1, 2, 5].map((step) => step * 10 ** power)).flat();
  const dark = new MediaQuery('prefers-color-scheme: dark');

  let width = $state(0);
  let hovered = $state<number | null>();
  let plot = $state.raw<uPlot>();
  const lines = $derived(Object.keys(series).map((name) => history.series[name] ?? history.times.map(() => null)));
  const hasData = $derived(lines.some((line) => line.some((value) => value !== null)));

  const marked = $derived.by(() => {
    if (typeof hovered !== 'number') return undefined;
    const [time, reach] = [history.times[hovered], (history.times[history.times.length - 1] - history.times[0]) / 60];
    return marks.find((mark) => Math.abs(mark.time - time) <= reach)?.text;
  });

  function drawMarks({ ctx, bbox, scales, valToPos }: uPlot, color: string): void {
    ctx.save();
    [ctx.strokeStyle, ctx.lineWidth] = [color, devicePixelRatio];
    ctx.setLineDash([2 * devicePixelRatio, 4 * devicePixelRatio]);
    ctx.beginPath();
    for (const { time } of marks.filter(({ time }) => time >= (scales.x.min ?? 0) && time <= (scales.x.max ?? 0))) {
      const x = Math.round(valToPos(time, 'x', true)) + 0.5;
      ctx.moveTo(x, bbox.top);
      ctx.lineTo(x, bbox.top + bbox.height);
    }
    ctx.stroke();
    ctx.restore();
  }

  function clock(time: number, step: number): string {
    const options: Intl.DateTimeFormatOptions =
      step >= 86400
        ? { month: 'short', day: 'numeric' }
        : { timeStyle: step < 60 ? 'medium' : 'short', hourCycle: 'h23' };
    return new Date(time * 1000).toLocaleString('en', { ...options, timeZone: 'UTC' });
  }

  function create(target: HTMLElement): () => void {
    void dark.current;
    const color = (name: string): string => getComputedStyle(target).getPropertyValue(name);
    const incrs = format === bytes ? BYTE_STEPS : format === amount ? WHOLE_STEPS : undefined;
    const axis = { stroke: color('--muted'), font: '11px Inter, sans-serif', ticks: { show: false } };
    const line = (name: string): uPlot.Series => ({
      stroke: color(name),
      fill: !isComparison && name === seriesColor(0) ? `${color(name)}18` : undefined,
      width: 1.5,
      points: { show: false, size: 4, fill: color(name), filter: isolatedPoints },
    });
    const created = new uPlot(
      {
        width: target.clientWidth,
        height: HEIGHT,
        tzDate: (time) => uPlot.tzDate(new Date(time * 1000), 'Etc/UTC'),
        legend: { show: false },
        padding: [8, 16, 0, 0],
        cursor: { y: false, sync: { key: 'charts' } },
        scales: { y: { range: (_plot, _min, max) => [0, Math.max(max * 1.1, incrs ? 1 : 0) || 1] } },
        axes: [
          {
            ...axis,
            size: 28,
            space: (_plot, _axis, _min, _max, width) => Math.max(52, width / 8),
            grid: { show: false },
            values: (_plot, ticks, _axis, _space, step) => ticks.map((tick) => clock(tick, step)),
          },
          {
            ...axis,
            size: 60,
            space: 28,
            grid: { stroke: color('--border'), width: 1 },
            values: (_plot, ticks) => ticks.map(format),
            ...(incrs && { incrs }),
          },
        ],
        series: [{}, ...Object.keys(series).map((_, at) => line(seriesColor(at)))],
        hooks: {
          setCursor: [({ cursor }) => (hovered = cursor.idx)],
          drawAxes: [(plot) => drawMarks(plot, color('--muted'))],
        },
      },
      [[]],
      target,
    );
    plot = created;
    return () => created.destroy();
  }

  /** A value between two gaps has no line. */
  function isolatedPoints({ data }: uPlot, index: number): number[] {
    const isGap = (at: number): boolean => (data[index][at] ?? null) === null;
    return [...data[0].keys()].filter((at) => !isGap(at) && isGap(at - 1) && isGap(at + 1));
  }

  $effect(() => plot?.setSize({ width, height: HEIGHT }));
  $effect(() => {
    if (!plot) return;
    const [{ min, max }, shown] = [plot.scales.x, plot.data[0]];
    const isZoomed = shown.length > 0 && (min !== shown[0] || max !== shown[shown.length - 1]);
    plot.setData([history.times, ...lines], !isZoomed);
  });
</script>

<figure class="card">
  <figcaption class={['row', { wrap: isComparison }]}>
    <strong class="grow clip">{title}</strong>
    {#each Object.values(series) as label, at (label)}
      {const value = $derived(
        typeof hovered === 'number' ? lines[at][hovered] : (lines[at].at(-1) ?? lines[at].at(-2)),
      )}
      <span class="key" style:border-color="var({seriesColor(at)})">
        <span class="muted">{label}</span>
        {format(value)}
      </span>
    {/each}
  </figcaption>
  <div class="plot" style:height="{HEIGHT}px" bind:clientWidth={width}>
    {#if marked}<span class="mark clip">{marked}</span>{/if}
    {#if hasData}<div class="grow" {@attach create}></div>
      <span class="zone muted">UTC</span>{:else}<p class="empty">No samples in this time range.</p>{/if}
  </div>
</figure>

<style>
  figcaption {
    padding: 12px 12px 4px;
  }
  .wrap strong {
    flex-basis: 100%;
  }
  .key {
    padding-left: 6px;
    border-left: 3px solid;
    font-size: 12px;
    line-height: 12px;
    font-variant-numeric: tabular-nums;
    white-space: nowrap;
  }
  .mark {
    position: absolute;
    z-index: 1;
    right: 16px;
    max-width: 75%;
    padding: 0 6px;
    border: 1px solid var(--border);
    border-radius: var(--radius);
    background: var(--panel);
    font-size: 12px;
    pointer-events: none;
  }
  .zone {
    position: absolute;
    bottom: 6px;
    left: 12px;
    font-size: 11px;
  }
  .plot {
    position: relative;
    display: flex;
    overflow: hidden;
  }
  .plot :global(.u-select) {
    background: color-mix(in srgb, var(--accent) 20%, transparent);
  }
</style>
