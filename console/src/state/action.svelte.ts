// Every change that the console makes is shown as SQL first, and runs only when the user confirms it.

export interface Step {
  sql: string;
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

export const pending = $state<{ action?: Action }>({});

export function propose(title: string, sql: string, options: Partial<Action> = {}): void {
  pending.action = { title, steps: [{ sql }], ...options };
}
