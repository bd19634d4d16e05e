// Requests to `/api/v1`. `schema.d.ts` is generated from the server's OpenAPI description.

import { login } from '../state/login.svelte';
import { parse } from './parse';
import type { components } from './schema';

export type Schemas = components['schemas'];
export type Diagnostic = Schemas['Diagnostic'];

/** The API answers within 2 s, or within the time that a login waits for a leader. */
const TIMEOUT_MS = 60_000;

export class ApiError extends Error {
  constructor(
    readonly fields: Diagnostic,
    readonly status = 0,
  ) {
    super(fields.message);
  }
}

export function diagnostic(error: unknown): Diagnostic {
  if (error instanceof ApiError) return error.fields;
  return { severity: 'ERROR', code: '', message: error instanceof Error ? error.message : String(error) };
}

export async function fetchOk(path: string, init: RequestInit = {}): Promise<Response> {
  const response = await fetch(path, { signal: AbortSignal.timeout(TIMEOUT_MS), ...init }).catch(() => {
    throw new ApiError({ severity: 'FATAL', code: '08006', message: 'The node does not respond.' });
  });
  if (response.ok) return response;
  const fallback = { error: { severity: 'ERROR', code: '', message: `HTTP status ${response.status}` } };
  const body: Schemas['Error'] = await response.json().catch(() => fallback);
  throw new ApiError(body.error, response.status);
}

/** Sends a request with the login, and ends the login if the server rejects it. */
export async function send(method: string, path: string, body?: object, signal?: AbortSignal): Promise<Response> {
  const token = login.current?.token ?? '';
  try {
    return await fetchOk(`/api/v1/${path}`, {
      method,
      headers: { 'Content-Type': 'application/json', 'X-PhantomDB-Token': token },
      body: JSON.stringify(body),
      // Lets a page that is closing end its sessions.
      keepalive: method === 'DELETE',
      // A request that the user can cancel has no timeout.
      ...(signal && { signal }),
    });
  } catch (error) {
    if (error instanceof ApiError && error.status === 401 && token === login.current?.token) login.end(error.fields);
    throw error;
  }
}

export async function request<T = undefined>(method: string, path: string, body?: object): Promise<T> {
  const response = await send(method, path, body);
  return response.status === 204 ? (undefined as T) : parse<T>(response);
}
