// The services beside a cluster, all on loopback: MinIO, and one HTTP server that is both an OpenID Connect issuer and a bank.

import { spawn } from 'node:child_process';
import { generateKeyPairSync, randomUUID, sign } from 'node:crypto';
import { once } from 'node:events';
import { mkdir } from 'node:fs/promises';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';

async function listen(server: Server): Promise<string> {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

export class Provider {
  readonly #keys = generateKeyPairSync('ed25519');
  readonly #server = createServer((request, response) => {
    const bodies: Record<string, object> = {
      '/.well-known/openid-configuration': { issuer: this.url, jwks_uri: `${this.url}/keys` },
      '/keys': { keys: [this.#keys.publicKey.export({ format: 'jwk' })] },
    };
    const body = bodies[request.url ?? ''];
    response.writeHead(body || this.isBankOpen ? 200 : 503, { 'Content-Type': 'application/json' });
    response.end(JSON.stringify(body ?? {}));
  });
  url = '';
  isBankOpen = false;

  async start(): Promise<void> {
    this.url = `http://${await listen(this.#server)}`;
  }

  stop(): void {
    this.#server.close().closeAllConnections();
  }

  token(role: string): string {
    const claims = { iss: this.url, aud: 'phantomdb', sub: role, exp: Math.floor(Date.now() / 1000) + 3600 };
    const signed = [{ alg: 'EdDSA' }, claims]
      .map((it) => Buffer.from(JSON.stringify(it)).toString('base64url'))
      .join('.');
    return `${signed}.${sign(null, Buffer.from(signed), this.#keys.privateKey).toString('base64url')}`;
  }
}

export interface Store {
  location: string;
  /** The nodes need these variables. */
  environment: Record<string, string>;
  isReady: () => Promise<boolean>;
  stop: () => void;
}

/** `minio` must be on the PATH. */
export async function startStore(directory: string): Promise<Store> {
  const probe = createServer();
  const [address, secret] = [await listen(probe), randomUUID()];
  await once(probe.close(), 'close');
  // With one drive, a bucket is a directory.
  await mkdir(`${directory}/objects/backups`, { recursive: true });
  const offline = { MINIO_UPDATE: 'off', MINIO_CALLHOME_ENABLE: 'off', MINIO_BROWSER: 'off' };
  const minio = spawn(
    'minio',
    ['server', '--quiet', '--address', address, '--certs-dir', `${directory}/certs`, `${directory}/objects`],
    {
      stdio: 'ignore',
      env: { ...process.env, ...offline, MINIO_ROOT_USER: 'phantomdb', MINIO_ROOT_PASSWORD: secret },
    },
  );
  await once(minio, 'spawn');
  process.once('exit', () => minio.kill());
  return {
    location: `s3://backups/console?endpoint=http://${address}&region=us-east-1`,
    environment: { AWS_ACCESS_KEY_ID: 'phantomdb', AWS_SECRET_ACCESS_KEY: secret, NO_PROXY: '127.0.0.1' },
    isReady: () =>
      fetch(`http://${address}/minio/health/cluster`).then(
        ({ ok }) => ok,
        () => false,
      ),
    stop: () => void minio.kill(),
  };
}
