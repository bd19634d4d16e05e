// The URL's fragment, `#/screen?name=value`, holds the screen and all that it shows.

import { SvelteMap } from 'svelte/reactivity';
import { login } from './login.svelte';

type Params = Record<string, string | undefined>;

/** These stay when the screen changes. */
const GLOBAL = ['db', 'range'];
/** A reader depends only on the parameters that it reads. */
const params = new SvelteMap<string, string>();
let screen = $state('');

function read(): void {
  const [path, search] = location.hash.slice(2).split('?');
  const next = Object.fromEntries(new URLSearchParams(search));
  screen = path || 'overview';
  for (const name of [...params.keys()]) if (!(name in next)) params.delete(name);
  for (const [name, value] of Object.entries(next)) params.set(name, value);
}
read();
addEventListener('hashchange', read);

export function currentScreen(): string {
  return screen;
}

export function param(name: string): string {
  return params.get(name) ?? '';
}

const database = $derived(param('db') || (login.current?.database ?? ''));

export function currentDatabase(): string {
  return database;
}

export function href(to: string, own: Params = {}): string {
  const all = { ...Object.fromEntries(GLOBAL.map((name) => [name, param(name)])), ...own };
  const search = new URLSearchParams(Object.entries(all).filter((pair): pair is [string, string] => !!pair[1]));
  return `#/${to}${search.size ? `?${search}` : ''}`;
}

export function go(to: string, own: Params = {}): void {
  location.hash = href(to, own);
}

/** Changes parameters of the current screen, without an entry in the browser's history. */
export function setParams(changes: Params): void {
  history.replaceState(null, '', href(screen, { ...Object.fromEntries(params), ...changes }));
  read();
}
