// The span of time that all charts and lists of the history show. It ends now.

import { param } from './route.svelte';

/** Seconds by name. */
export const RANGES = new Map([
  ['5m', 300],
  ['1h', 3600],
  ['6h', 21_600],
  ['1d', 86_400],
  ['7d', 604_800],
  ['30d', 2_592_000],
]);

export function rangeName(): string {
  return RANGES.has(param('range')) ? param('range') : '5m';
}

export function rangeSeconds(): number {
  return RANGES.get(rangeName()) ?? 0;
}

/** Milliseconds between two loads. A longer span takes longer to read, and changes less. */
export function refreshInterval(): number {
  return Math.max(5000, (rangeSeconds() / 120) * 1000);
}
