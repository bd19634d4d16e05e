// A textarea turns CR LF and CR into LF. An edit must leave the line ends that it does not touch.

export function normalized(value: string): string {
  return value.replace(/\r\n?/g, '\n');
}

/** Applies the edit that has turned `normalized(value)` into `edited`. New lines end as the value's first line does. */
export function applyEdit(value: string, edited: string): string {
  const shown = normalized(value);
  const common = Math.min(shown.length, edited.length);
  let [head, tail] = [0, 0];
  while (head < common && shown[head] === edited[head]) head += 1;
  while (head + tail < common && shown.at(-1 - tail) === edited.at(-1 - tail)) tail += 1;
  const inserted = edited.slice(head, edited.length - tail).replaceAll('\n', /\r\n?|\n/.exec(value)?.[0] ?? '\n');
  return value.slice(0, offsetIn(value, head)) + inserted + value.slice(offsetIn(value, shown.length - tail));
}

function offsetIn(value: string, shownOffset: number): number {
  let at = 0;
  for (let shown = 0; shown < shownOffset; shown++) at += value.startsWith('\r\n', at) ? 2 : 1;
  return at;
}
