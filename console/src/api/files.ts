// Import and export. The server parses and writes all formats, as it does for `phantomdb import`.

import { login } from '../state/login.svelte';
import { ApiError, request, send, type Diagnostic, type Schemas } from './http';
import type { operations } from './schema';

export type ExportRequest = operations['exportQuery']['requestBody']['content']['application/json'];
export type ImportOptions = Schemas['ImportOptions'];
export type Preview = Schemas['ImportPreview'];
export type ImportEvent = Schemas['ImportEvent'];
export type Progress = Extract<ImportEvent, { type: 'progress' }>;
export type Imported = Extract<ImportEvent, { type: 'done' }>;

/** The server refuses a larger upload. */
const MAX_UPLOAD_BYTES = 2 ** 30;

function lost(message: string, hint?: string): Diagnostic {
  return { severity: 'FATAL', code: '08006', message, hint };
}

/** Returns the path of the upload. The server keeps it until `signal` aborts. */
export async function upload(file: File, signal: AbortSignal, onprogress: (share: number) => void): Promise<string> {
  if (file.size > MAX_UPLOAD_BYTES)
    throw new Error('The console takes files of up to 1 GiB. Compress it, or use phantomdb import.');
  const path = `uploads/${(await request<{ id: string }>('POST', 'uploads', { name: file.name })).id}`;
  signal.throwIfAborted();
  // Unlike fetch, it reports the progress of a request.
  const put = new XMLHttpRequest();
  signal.addEventListener('abort', () => {
    put.abort();
    // If this fails, the upload ends with the login.
    request('DELETE', path).catch(() => undefined);
  });
  put.open('PUT', `/api/v1/${path}`);
  put.setRequestHeader('X-PhantomDB-Token', login.current?.token ?? '');
  put.setRequestHeader('Content-Type', 'application/octet-stream');
  put.responseType = 'json';
  put.upload.onprogress = ({ loaded, total }) => onprogress(loaded / (total || 1));
  await new Promise((ended) => {
    put.onloadend = ended;
    put.send(file);
  });
  if (put.status !== 204) throw new ApiError(put.response?.error ?? lost('The file could not be sent.'), put.status);
  return path;
}

export async function preview(path: string, body: Schemas['Import'], signal: AbortSignal): Promise<Preview> {
  return (await send('POST', `${path}/preview`, body, signal)).json();
}

export async function load(
  path: string,
  body: Schemas['Import'],
  signal: AbortSignal,
  onprogress: (progress: Progress) => void,
): Promise<Imported> {
  const response = await send('POST', `${path}/import`, body, signal).catch((error: unknown) => {
    if (error instanceof ApiError && error.status) throw error;
  });
  const reader = response?.body?.pipeThrough(new TextDecoderStream()).getReader();
  for (let rest = '', chunk; (chunk = await reader?.read().catch(() => undefined)) && !chunk.done;) {
    const lines = (rest + chunk.value).split('\n');
    rest = lines.pop() ?? '';
    for (const event of lines.map((line): ImportEvent => JSON.parse(line))) {
      if (event.type === 'done') return event;
      if (event.type === 'error') throw new ApiError(event);
      onprogress(event);
    }
  }
  throw new ApiError(
    lost('The connection was lost.', 'The rows may have been committed. Check before you repeat the import.'),
  );
}

/** The browser keeps the blob outside the page's memory. */
export async function exportQuery(
  body: ExportRequest,
  signal: AbortSignal,
  onbytes: (count: number) => void,
): Promise<Blob> {
  const response = await send('POST', 'export', body, signal);
  const counter = new TransformStream<Uint8Array, Uint8Array>({
    transform(chunk, output): void {
      onbytes(chunk.length);
      output.enqueue(chunk);
    },
  });
  return new Response(response.body?.pipeThrough(counter)).blob().catch(() => {
    throw new Error(
      'The export stopped before its end: the query or the connection has failed, or the browser has no room for the file.',
    );
  });
}
