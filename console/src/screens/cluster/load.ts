import type { Value } from '../../api/session';

export type Range = Record<'id' | 'leader' | 'voters' | 'learners' | 'tables' | 'bytes' | 'commits' | 'state', Value>;

export const MIN_HOT_COMMITS = 10;

/** A range is hot if it takes at least `MIN_HOT_COMMITS` commits a second, and twice the mean of the others. */
export function hotRanges<T extends Pick<Range, 'commits'>>(ranges: T[]): Set<T> {
  const total = ranges.reduce((sum, { commits }) => sum + Number(commits), 0);
  const isHot = (load: number): boolean => load >= MIN_HOT_COMMITS && load * (ranges.length - 1) >= 2 * (total - load);
  return new Set(ranges.filter(({ commits }) => isHot(Number(commits))));
}
