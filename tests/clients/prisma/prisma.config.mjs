// Prisma's engines as WebAssembly: they come with its npm packages, the native ones from a server of its own.
import { adapter } from './adapter.mjs';

// The engine does not cancel its timeouts: they would keep each finished command alive for up to a minute.
const { setTimeout } = globalThis;
globalThis.setTimeout = (run, ms, ...args) => {
  const timer = setTimeout(run, ms, ...args);
  return ms >= 10_000 ? timer.unref() : timer;
};

export default { experimental: { adapter: true }, engine: 'js', schema: 'schema.prisma', adapter: async () => adapter };
