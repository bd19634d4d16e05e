// A change applies to the state that the user saw. If someone else has changed that state, the change is a conflict.

import type { Component } from 'svelte';
import { ApiError } from '../api/http';
import { openForm, type Verify } from './action.svelte';
import { login } from './login.svelte';

export class Conflict extends ApiError {
  constructor(message: string, hint?: string) {
    super({ severity: 'ERROR', code: '', message, hint });
  }
}

/** `subject` is the start of a sentence, such as "The policy own". */
export function unchanged<T>(subject: string, seen: T, read: () => Promise<T | undefined>): Verify {
  return async () => {
    if (JSON.stringify(await read()) === JSON.stringify(seen)) return;
    throw new Conflict(
      `${subject} has changed since it was loaded.`,
      'Copy what you want to keep, and open this dialog again to see the current state.',
    );
  };
}

/** Opens a form on an object as it is now, because the list that offers it may be old. */
export async function openCurrent<T, Props extends object>(
  subject: string,
  read: () => Promise<T | undefined>,
  listed: T,
  component: Component<Props>,
  props: (current: T) => NoInfer<Props>,
): Promise<void> {
  const opener = login.current;
  // If the object is gone or cannot be read, the check reports that before anything runs.
  const current = (await read().catch(() => undefined)) ?? listed;
  if (login.current === opener) openForm(component, props(current), unchanged(subject, current, read));
}
