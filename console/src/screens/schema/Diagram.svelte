<!-- Drag to pan, and use the wheel to zoom. All styles are attributes, so that the exported file has them. -->
<script lang="ts">
  import { download } from '../../sql/values';
  import { BOX_WIDTH, HEAD_HEIGHT, LINE_HEIGHT, type Layout } from './layout';

  let { layout, selected, onselect }: { layout: Layout; selected: string; onselect: (oid: string) => void } = $props();

  const MARGIN = 40;
  let [width, height] = $state([0, 0]);
  let svg: SVGSVGElement;

  function fitted(): { x: number; y: number; scale: number } {
    const scale = Math.max(
      Math.min(1, width / (layout.width + 2 * MARGIN), height / (layout.height + 2 * MARGIN)),
      0.1,
    );
    return { x: (width - layout.width * scale) / 2, y: (height - layout.height * scale) / 2, scale };
  }
  let view = $derived(fitted());

  export function fit(): void {
    view = fitted();
  }

  export function zoom(factor: number, x = width / 2, y = height / 2): void {
    const ratio = Math.min(Math.max(view.scale * factor, 0.1), 2) / view.scale;
    view = { x: x - (x - view.x) * ratio, y: y - (y - view.y) * ratio, scale: view.scale * ratio };
  }

  export function save(): void {
    const copy = svg.cloneNode(true) as SVGSVGElement;
    copy.setAttribute('viewBox', `${-MARGIN} ${-MARGIN} ${layout.width + 2 * MARGIN} ${layout.height + 2 * MARGIN}`);
    copy.querySelector('g')?.removeAttribute('transform');
    const resolve = (markup: string): string =>
      markup.replace(/="var\((--\w+)\)"/g, (_, name) => `="${getComputedStyle(svg).getPropertyValue(name)}"`);
    download('schema.svg', resolve(new XMLSerializer().serializeToString(copy)));
  }

  function onwheel(event: WheelEvent): void {
    event.preventDefault();
    const { left, top } = svg.getBoundingClientRect();
    zoom(Math.exp(-event.deltaY / 500), event.clientX - left, event.clientY - top);
  }

  function onpointermove(event: PointerEvent): void {
    if (event.buttons === 1) view = { ...view, x: view.x + event.movementX, y: view.y + event.movementY };
  }

  const cut = (text: string, length: number): string => (text.length > length ? `${text.slice(0, length - 1)}…` : text);
</script>

<div bind:clientWidth={width} bind:clientHeight={height}>
  <svg
    bind:this={svg}
    role="group"
    aria-label="Diagram"
    font-family="Inter, sans-serif"
    font-size="12"
    {onwheel}
    {onpointermove}
  >
    <marker id="arrow" viewBox="0 0 8 8" refX="8" refY="4" markerWidth="6" markerHeight="6" orient="auto">
      <path d="M0,0 8,4 0,8z" fill="context-stroke" />
    </marker>
    <g transform="translate({view.x},{view.y}) scale({view.scale})">
      {#each layout.edges as { key, path } (key)}
        {const isSelected = $derived(key.relation === selected || key.target === selected)}
        <path
          d={path}
          fill="none"
          stroke={isSelected ? 'var(--accent)' : 'var(--muted)'}
          stroke-width="1.25"
          marker-end="url(#arrow)"
        >
          <title>{key.name}</title>
        </path>
      {/each}
      {#each layout.boxes as box (box.oid)}
        <g
          transform="translate({box.x},{box.y})"
          role="button"
          tabindex="0"
          onclick={() => onselect(box.oid)}
          onkeydown={(event) => event.key === 'Enter' && onselect(box.oid)}
        >
          <rect
            width={BOX_WIDTH}
            height={box.height}
            rx="6"
            fill="var(--ground)"
            stroke={box.oid === selected ? 'var(--accent)' : 'var(--border)'}
            stroke-width="1.5"
          />
          <path d="M1,{HEAD_HEIGHT} H{BOX_WIDTH - 1}" stroke="var(--border)" />
          <text x="12" y="21" fill="var(--text)" font-size="13" font-weight="600">{cut(box.title, 26)}</text>
          {#if box.isView}<text x={BOX_WIDTH - 12} y="21" fill="var(--muted)" text-anchor="end">view</text>{/if}
          {#each box.lines as line, at (at)}
            {const y = $derived(HEAD_HEIGHT + 19 + at * LINE_HEIGHT)}
            <text
              x="12"
              {y}
              fill={line.mark === 'PK' ? 'var(--accent)' : 'var(--second)'}
              font-size="10"
              font-weight="600"
            >
              {line.mark}
            </text>
            <text x="34" {y} fill="var(--text)">{cut(line.name, 29 - Math.min(line.type.length, 14))}</text>
            <text x={BOX_WIDTH - 12} {y} fill="var(--muted)" text-anchor="end">{cut(line.type, 14)}</text>
          {/each}
        </g>
      {/each}
    </g>
  </svg>
</div>

<style>
  div {
    position: relative;
    flex: 1;
    background: var(--panel);
  }
  svg {
    position: absolute;
    width: 100%;
    height: 100%;
    cursor: grab;
    touch-action: none;
    user-select: none;
  }
  [role='button'] {
    cursor: pointer;
  }
  [role='button']:focus:not(:focus-visible) {
    outline: 0;
  }
</style>
