// The login's token, shared by the browser's tabs. It is useless without the cookie, which scripts cannot read.

import type { Diagnostic, Schemas } from '../api/http';

const KEY = 'login';

function stored(): Schemas['Login'] | null {
  return JSON.parse(localStorage.getItem(KEY) ?? 'null');
}

class LoginState {
  current = $state.raw(stored());
  /** Why the server has ended the last login. */
  reason = $state.raw<Diagnostic>();

  begin(current: Schemas['Login']): void {
    localStorage.setItem(KEY, JSON.stringify(current));
    this.current = current;
    this.reason = undefined;
  }

  end(reason?: Diagnostic): void {
    localStorage.removeItem(KEY);
    this.current = null;
    this.reason = reason;
  }
}

export const login = new LoginState();

addEventListener('storage', (event) => {
  if (event.key === KEY) login.current = stored();
});
