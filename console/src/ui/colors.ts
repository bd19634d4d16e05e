const COLORS = ['--accent', '--second', '--warning', '--pink', '--good', '--blue', '--bad', '--olive', '--muted'];

/** More series than this share their colors. */
export const MAX_SERIES = COLORS.length;

/** Returns the name of a token of the theme. */
export function seriesColor(at: number): string {
  return COLORS[at % COLORS.length];
}
