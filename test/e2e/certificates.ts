/**
 * A certificate authority, server certificate files and HTTPS calls, set up for each test file that imports
 * this one.
 */
import { writeFileSync } from 'node:fs';
import * as https from 'node:https';
import { join } from 'node:path';
import type { TLSSocket } from 'node:tls';
import { afterAll, beforeAll } from 'vitest';
import { type Authority, createAuthority } from '../../src/cli/dev/local-authority.ts';
import { temporaryFolder, type HoldfastServer } from '../../harness/servers/holdfast.ts';

export let folder: Awaited<ReturnType<typeof temporaryFolder>>;
export let authority: Authority;
export const servers: HoldfastServer[] = [];

beforeAll(async () => {
  folder = await temporaryFolder();
  authority = await createAuthority(Date.now());
});
afterAll(async () => {
  await Promise.all(servers.map((server) => server.kill()));
  await folder.remove();
});

export const fileOf = (name: string): string => join(folder.path, name);
export const flags = (): string[] => ['--tls-cert', fileOf('cert.pem'), '--tls-key', fileOf('key.pem')];

export async function saveCertificate(): Promise<void> {
  const { cert, key } = await authority.issue();
  writeFileSync(fileOf('cert.pem'), cert);
  writeFileSync(fileOf('key.pem'), key);
}

interface HttpsResponse {
  readonly status: number;
  readonly body: any;
  readonly shown: string;
}

export function call(port: number, method: string, path: string, body = ''): Promise<HttpsResponse> {
  const headers = body === '' ? {} : { 'content-type': 'application/json' };
  const options = { port, path, method, headers, ca: authority.cert, agent: false } as const;
  return new Promise((resolve, reject) => {
    const request = https.request({ host: '127.0.0.1', ...options }, async (response) => {
      const shown = (response.socket as TLSSocket).getPeerX509Certificate()!.fingerprint256;
      let text = '';
      for await (const chunk of response) text += chunk;
      resolve({ status: response.statusCode!, body: text === '' ? undefined : JSON.parse(text), shown });
    });
    request.on('error', reject).end(body);
  });
}
