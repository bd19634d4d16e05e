// V8 interns the short strings of JSON, and stops the page for 0.2 s or more whenever a table of millions grows.
// So a worker parses large responses: what it posts is not interned.

import workerUrl from './parse.worker.ts?worker&url';

interface TrustedTypes {
  createPolicy<T>(name: string, rules: T): T;
}

const MIN_WORKER_BYTES = 1 << 20;
/** The content security policy names it. It makes this one URL. */
const rules = { createScriptURL: (url: string): string => (url === workerUrl ? url : '') };
const policy = (window as { trustedTypes?: TrustedTypes }).trustedTypes?.createPolicy('parse-worker', rules) ?? rules;

export async function parse<T>(response: Response): Promise<T> {
  const bytes = await response.arrayBuffer();
  if (bytes.byteLength < MIN_WORKER_BYTES) return JSON.parse(new TextDecoder().decode(bytes));
  const worker = new Worker(policy.createScriptURL(workerUrl));
  return new Promise<T>((resolve, reject) => {
    worker.onmessage = ({ data }) => resolve(data);
    worker.onerror = () => reject(new Error('The response cannot be read.'));
    worker.postMessage(bytes, [bytes]);
  }).finally(() => worker.terminate());
}
