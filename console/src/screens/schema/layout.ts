// Places tables and their foreign keys in a diagram.

import dagre from '@dagrejs/dagre';
import {
  attributes,
  keys,
  label,
  numbers,
  relations,
  type Attribute,
  type Key,
  type Relation,
} from '../../api/catalog';

export const BOX_WIDTH = 248;
export const HEAD_HEIGHT = 32;
export const LINE_HEIGHT = 22;
const MAX_COLUMNS = 16;

export interface Model {
  tables: Relation[];
  columns: Partial<Record<string, Attribute[]>>;
  keys: Key[];
}

export interface Box {
  oid: string;
  title: string;
  isView: boolean;
  lines: { number: string; name: string; type: string; mark: string }[];
  x: number;
  y: number;
  height: number;
}

export interface Layout {
  boxes: Box[];
  edges: { key: Key; path: string }[];
  width: number;
  height: number;
}

/** Partitions are folded into their parent. */
export async function loadModel(): Promise<Model> {
  const [all, columns, allKeys] = await Promise.all([relations(), attributes(), keys()]);
  return {
    tables: all.filter((it) => it.partition === 'f'),
    columns: Object.groupBy(columns, (it) => it.relation),
    keys: allKeys,
  };
}

function box(model: Model, table: Relation): Box {
  const own = model.keys.filter((key) => key.relation === table.oid);
  const isIn = (kind: string, number: string): boolean =>
    own.some((key) => key.kind === kind && numbers(key.columns).includes(number));
  const lines = (model.columns[table.oid] ?? []).map(({ number, name, type }) => ({
    number,
    name,
    type: type
      .replace(' without time zone', '')
      .replace(' with time zone', 'tz')
      .replace('character varying', 'varchar'),
    mark: isIn('p', number) ? 'PK' : isIn('f', number) ? 'FK' : '',
  }));
  if (lines.length > MAX_COLUMNS) {
    lines.splice(MAX_COLUMNS - 1, Infinity, {
      number: '',
      name: `${lines.length - MAX_COLUMNS + 1} more…`,
      type: '',
      mark: '',
    });
  }
  const height = HEAD_HEIGHT + lines.length * LINE_HEIGHT + 8;
  return { oid: table.oid, title: label(table), isView: 'vm'.includes(table.kind), lines, x: 0, y: 0, height };
}

/** From the referencing column to the referenced one. */
function path(key: Key, from: Box, to: Box): string {
  const y = (box: Box, columns: string | null): number => {
    const at = box.lines.findIndex((line) => line.number === numbers(columns)[0]);
    return box.y + HEAD_HEIGHT + 4 + ((at < 0 ? box.lines.length - 1 : at) + 0.5) * LINE_HEIGHT;
  };
  const [fromSide, toSide] = from.x < to.x ? [1, -1] : from.x > to.x ? [-1, 1] : [1, 1];
  const [x1, x2] = [from.x + (fromSide > 0 ? BOX_WIDTH : 0), to.x + (toSide > 0 ? BOX_WIDTH : 0)];
  const [y1, y2] = [y(from, key.columns), y(to, key.target_columns)];
  return `M${x1},${y1} C${x1 + 44 * fromSide},${y1} ${x2 + 44 * toSide},${y2} ${x2},${y2}`;
}

export function layOut(model: Model, tables: Relation[]): Layout {
  const boxes = new Map(tables.map((table) => [table.oid, box(model, table)]));
  const links = model.keys.flatMap((key) => {
    const [from, to] = [boxes.get(key.relation), boxes.get(key.target)];
    return from && to ? [{ key, from, to }] : [];
  });
  const linked = new Set(links.flatMap(({ from, to }) => [from, to]));
  const graph = new dagre.graphlib.Graph().setGraph({ rankdir: 'RL', nodesep: 32, ranksep: 72 });
  for (const it of linked) graph.setNode(it.oid, { width: BOX_WIDTH, height: it.height });
  for (const { from, to } of links.toReversed()) if (from !== to) graph.setEdge(from.oid, to.oid, {});
  if (linked.size) dagre.layout(graph);
  for (const it of linked) [it.x, it.y] = [graph.node(it.oid).x - BOX_WIDTH / 2, graph.node(it.oid).y - it.height / 2];

  // Tables without a foreign key fill columns below the others.
  const single = [...boxes.values()].filter((it) => !linked.has(it));
  const top = Math.max(-48, ...[...linked].map((it) => it.y + it.height)) + 48;
  const bottoms = Array.from({ length: Math.max(3, Math.ceil(Math.sqrt(single.length))) }, () => top);
  for (const it of single) {
    const column = bottoms.indexOf(Math.min(...bottoms));
    [it.x, it.y] = [column * (BOX_WIDTH + 72), bottoms[column]];
    bottoms[column] += it.height + 32;
  }
  const all = [...boxes.values()];
  return {
    boxes: all,
    edges: links.map(({ key, from, to }) => ({ key, path: path(key, from, to) })),
    width: Math.max(0, ...all.map((it) => it.x + BOX_WIDTH)),
    height: Math.max(0, ...all.map((it) => it.y + it.height)),
  };
}
