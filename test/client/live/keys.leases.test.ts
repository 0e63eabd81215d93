/** Locks, waits and watches continue while API keys are edited and access tokens expire. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { exportJWK, generateKeyPair, SignJWT } from 'jose';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { http } from '../../../src/client/http-link.ts';
import { Holdfast } from '../../../src/client/index.ts';
import { makeKey } from '../../../src/platform/config/access/keys.ts';
import {
  type HoldfastServer,
  pause,
  startHoldfast,
  temporaryFolder,
} from '../../../harness/servers/holdfast.ts';
import { until } from '../../../harness/patience.ts';

const ISSUER = { issuer: 'https://issuer.example', audience: 'holdfast' };
const TRANSPORTS = [undefined, http];
const [admin, worker] = [makeKey(), makeKey()];
const pair = await generateKeyPair('ES256');

let folder: Awaited<ReturnType<typeof temporaryFolder>>;
let server: HoldfastServer;

async function writeKeys(workerRights: string[]): Promise<string> {
  const entry = ({ id, hash }: typeof admin, rights: string[]): object => ({
    id,
    hash,
    principal: id,
    rights,
  });
  const keys = [entry(admin, ['admin']), ...(workerRights.length > 0 ? [entry(worker, workerRights)] : [])];
  const issuers = [{ ...ISSUER, jwks: 'jwks.json', leewayMs: 0, rules: [{ rights: ['lock'] }] }];
  const path = join(folder.path, 'keys.yaml');
  await writeFile(path, JSON.stringify({ keys, issuers }), { mode: 0o600 });
  return path;
}

async function reload(workerRights: string[]): Promise<void> {
  const reloads = (): number => server.output.split('API keys reloaded').length;
  const before = reloads();
  await writeKeys(workerRights);
  server.signal('SIGHUP');
  await until(async () => expect(await reloads()).toBeGreaterThan(before), { timeout: 30_000 });
}

beforeAll(async () => {
  folder = await temporaryFolder();
  const jwk = { ...(await exportJWK(pair.publicKey)), kid: 'k', use: 'sig' };
  await writeFile(join(folder.path, 'jwks.json'), JSON.stringify({ keys: [jwk] }));
  const args = ['--keys', await writeKeys(['lock'])];
  server = await startHoldfast({ folder: folder.path, args, apiKey: admin.key });
});

afterAll(async () => {
  await server?.kill();
  await folder?.remove();
});

/** Holds a lock, waits for it and watches it. The result checks that all three still work. */
async function occupy(holdfast: Holdfast, name: string): Promise<() => Promise<void>> {
  const lock = await holdfast.acquire(name, { ttlMs: 600_000 });
  const waiting = holdfast.elect(name);
  const watch = holdfast.watch(name);
  while ((await watch.next()).value!.queueLength === 0);
  return async () => {
    await lock.renew();
    await lock.release();
    const { fencingToken } = await waiting;
    for await (const { holders } of watch) if (holders[0]?.fencingToken === fencingToken) break;
    await holdfast.close({ releaseLocks: true });
  };
}

test('access tokens from a function are replaced when they expire', async () => {
  let lifetimeSeconds = 2;
  let expiresAt = 0;
  const apiKey = (): Promise<string> => {
    const exp = Math.ceil(Date.now() / 1_000) + lifetimeSeconds;
    if (lifetimeSeconds === 2) expiresAt = exp * 1_000;
    const claims = { iss: ISSUER.issuer, aud: ISSUER.audience, sub: 'worker', exp };
    return new SignJWT(claims).setProtectedHeader({ alg: 'ES256', kid: 'k' }).sign(pair.privateKey);
  };
  const clients = TRANSPORTS.map((transport) => new Holdfast({ url: server.url, transport, apiKey }));
  const checks = await Promise.all(clients.map((client, i) => occupy(client, `token-${i}`)));
  lifetimeSeconds = 600;
  await pause(expiresAt - Date.now());
  // A reload closes the sockets of expired tokens at once.
  await reload(['lock']);
  for (const client of clients) expect((await client.list({ prefix: 'token-' })).locks).not.toEqual([]);
  await Promise.all(checks.map((check) => check()));
});

test('an edit that leaves a key valid ends none of its calls, and its removal ends them', async () => {
  const connect = (): Holdfast[] =>
    TRANSPORTS.map((transport) => new Holdfast({ url: server.url, transport, apiKey: worker.key }));
  const checks = await Promise.all(connect().map((client, i) => occupy(client, `edit-${i}`)));
  await reload(['admin']);
  await Promise.all(checks.map((check) => check()));

  const watches = connect().map((client) => client.watch('removed'));
  for (const watch of watches) await watch.next();
  await reload([]);
  for (const watch of watches) await expect(watch.next()).rejects.toMatchObject({ code: 'unauthenticated' });
});
