// Every change that the console makes is shown as SQL first, and runs only when the user confirms it.

import type { Component } from 'svelte';
import type { Session } from '../api/session';

export interface Step {
  sql: string;
  /** This is shown in place of a statement that holds a password. */
  redacted?: string;
  /** The step is a conflict unless it changes exactly these rows. Each is named as in "The row (id)=(7)". */
  rows?: string[];
}

/** Throws a `Conflict` if what the user saw is no longer so. It reads the committed state, outside the action's session. */
export type Verify = () => Promise<void>;

/** Returns sentences about what a change destroys. The session is read-only. */
export type Consequences = (session: Session) => Promise<string[]>;

export interface Action {
  title: string;
  /** Several steps run in one transaction. */
  steps: Step[];
  /** A single step runs in a transaction too, so that the outcome of its commit can be found out. */
  isTransaction?: boolean;
  verify?: Verify;
  /** A query that runs after the steps. Each row says why they have missed their aim, and the action then fails. */
  objections?: string;
  consequences?: Consequences;
  note?: string;
  /** The user must type this name to confirm. */
  typedName?: string;
  onDone?: () => void;
}

class Pending {
  action = $state.raw<Action>();
  /** A form builds its action while the user fills it in. */
  form = $state.raw<{ component: Component; props: object; verify?: Verify }>();
  /** How the last action has ended, if there is more to say than that it is done. */
  report = $state.raw<{ title: string; lines: string[] }>();

  clear(): void {
    this.action = this.form = this.report = undefined;
  }
}

export const pending = new Pending();

export function openForm<Props extends object>(
  component: Component<Props>,
  props: NoInfer<Props>,
  verify?: Verify,
): void {
  pending.form = { component: component as Component, props, verify };
}

export function propose(title: string, sql: string, options: Partial<Action> = {}): void {
  pending.action = { title, steps: [{ sql }], ...options };
}
