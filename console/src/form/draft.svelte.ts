import { untrack } from 'svelte';
import type { Entry } from '../api/catalog';

/**
 * Returns the values of a form twice: to edit, and as they were. They come from the columns of `entry` that have the names of
 * `defaults`. A list is a JSON array of names there.
 */
export function draft<T extends object>(defaults: T, entry: () => Entry | undefined): [T, Readonly<T>] {
  const stored = untrack(entry) ?? {};
  const read = ([name, fallback]: [string, unknown]): [string, unknown] => {
    if (!(name in stored)) return [name, fallback];
    if (Array.isArray(fallback)) return [name, JSON.parse(stored[name] || '[]')];
    return [name, typeof fallback === 'boolean' ? stored[name] === 't' : stored[name]];
  };
  const old = Object.fromEntries(Object.entries(defaults).map(read)) as T;
  const edited = $state(structuredClone(old));
  return [edited, old];
}
