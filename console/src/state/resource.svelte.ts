// Data that a component loads, and keeps when a refresh fails.

import { diagnostic, type Diagnostic } from '../api/http';

export const POLL_MS = 3000;
/** Data counts as stale while its refresh takes longer than this. */
const OVERDUE_MS = 5000;

/** Counts the changes that the user has made through the console. Each one reloads all resources. */
let changes = $state(0);

export function reloadAll(): void {
  changes += 1;
}

export class Resource<T> {
  data = $state.raw<T>();
  error = $state.raw<Diagnostic>();
  /** When `data` was loaded, and when the last attempt ended. */
  loadedAt = $state(0);
  triedAt = $state(0);
  isOverdue = $state(false);
  #retries = $state(0);

  /**
   * Loads again when state changes that `load` reads before its first `await`, and `interval` milliseconds after each load
   * while the page is visible. Construct it while a component initializes.
   */
  constructor(load: () => Promise<T>, interval?: number | (() => number)) {
    $effect(() => {
      void [changes, this.#retries];
      let timer: ReturnType<typeof setTimeout> | undefined;
      let isCurrent = true;
      const delay = typeof interval === 'function' ? interval() : interval;
      const attempt = async (): Promise<void> => {
        const overdue = setInterval(() => {
          if (isCurrent) [this.isOverdue, this.triedAt] = [true, Date.now()];
        }, OVERDUE_MS);
        try {
          const data = await load();
          if (isCurrent) [this.data, this.error, this.loadedAt] = [data, undefined, Date.now()];
        } catch (error) {
          if (isCurrent) this.error = diagnostic(error);
        }
        clearInterval(overdue);
        if (isCurrent) [this.isOverdue, this.triedAt] = [false, Date.now()];
        schedule();
      };
      const schedule = (): void => {
        if (isCurrent && delay) timer = setTimeout(() => (document.hidden ? schedule() : attempt()), delay);
      };
      void attempt();
      return () => {
        isCurrent = false;
        clearTimeout(timer);
      };
    });
  }

  get isStale(): boolean {
    return !!this.error || this.isOverdue;
  }

  reload(): void {
    this.#retries += 1;
  }
}
