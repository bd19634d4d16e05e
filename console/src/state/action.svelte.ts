// Every change that the console makes is shown as SQL first, and runs only when the user confirms it.

import type { Component } from 'svelte';

export interface Step {
  sql: string;
  /** This is shown in place of a statement that holds a password. */
  redacted?: string;
  /** The step fails unless it changes exactly one row. */
  oneRow?: boolean;
}

export interface Action {
  title: string;
  /** Several steps run in one transaction. */
  steps: Step[];
  /** A single step runs in a transaction too, so that the outcome of its commit can be found out. */
  isTransaction?: boolean;
  note?: string;
  /** The user must type this name to confirm. */
  typedName?: string;
  onDone?: () => void;
}

class Pending {
  action = $state.raw<Action>();
  /** A form builds its action while the user fills it in. */
  form = $state.raw<{ component: Component; props: object }>();
  /** The server sent these while the last action ran. */
  notices = $state.raw<string[]>([]);
}

export const pending = new Pending();

export function openForm<Props extends object>(component: Component<Props>, props: NoInfer<Props>): void {
  pending.form = { component: component as Component, props };
}

export function propose(title: string, sql: string, options: Partial<Action> = {}): void {
  pending.action = { title, steps: [{ sql }], ...options };
}
