/** `holdfast keys --cluster` and its routes, on one process with embedded shards. The tests build on each other. */
import { once } from 'node:events';
import { rmSync } from 'node:fs';
import { type IncomingMessage, request } from 'node:http';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { until } from '../../../harness/patience.ts';
import { type HoldfastServer, startHoldfast } from '../../../harness/servers/holdfast.ts';
import { idOfKey, makeKey } from '../../../src/platform/config/access/keys.ts';
import type { Key } from '../../../src/protocol/responses.ts';
import { holdfast, type Ran } from '../../cli/command.ts';
import { useFolder } from '../../folder.ts';
import { HttpClient } from '../http.ts';

const folder = useFolder();
let server: HoldfastServer;
let admin: string;
let shop: string;

const run = (words: string): Promise<Ran> =>
  holdfast(words.split(' '), folder, server ? { HOLDFAST_URL: server.url, HOLDFAST_API_KEY: admin } : {});
const call = (key: string, path: string, body?: object) =>
  new HttpClient(server.url, key).call(body ? 'POST' : 'GET', path, { body });
const start = async (args = ['--keys', 'keys.yaml']): Promise<void> => {
  server = await startHoldfast({ folder, args: ['--workers', '1', ...args], apiKey: admin });
};

async function store(fields: object): Promise<string> {
  const { key, id, hash } = makeKey();
  expect((await call(admin, '/v1/keys', { id, hash, principal: 'p', ...fields })).status).toBe(200);
  return key;
}

beforeAll(async () => {
  const { stdout, stderr } = await run('keys create --principal me --right admin --right operate');
  expect(stderr).toContain('only this file has changed');
  admin = stdout.trim();
  await start();
});
afterAll(() => server.kill());

it('creates a key, and lists it with its creator', async () => {
  const ran = await run('keys create --cluster --principal shop --prefix shop/ --expires 90d --json');
  expect(ran).toMatchObject({ code: 0, stderr: expect.stringContaining('it expires at') });
  shop = JSON.parse(ran.stdout).key;
  expect((await call(shop, '/v1/caller')).body).toMatchObject({ principal: 'shop', prefixes: ['shop/'] });
  const { stdout } = await run('keys list --cluster');
  expect(stdout).toMatch(
    new RegExp(`me +default .* file\\s+${idOfKey(shop)} +shop .* cluster +me \\(${idOfKey(admin)}\\)`),
  );
  expect(JSON.stringify((await call(admin, '/v1/keys')).body)).not.toContain('hash');
  expect(await run('shards backup saved')).toMatchObject({ code: 0 });
});

it('rejects callers without both rights or with prefixes, and bodies that a keys file would reject', async () => {
  const both = ['admin', 'operate'];
  for (const grants of [{ rights: ['admin'] }, { rights: ['operate'] }, { rights: both, prefixes: ['a'] }]) {
    const key = await store(grants);
    expect((await call(key, '/v1/keys')).status).toBe(403);
    for (const path of ['/v1/keys', '/v1/keys/revoke'])
      expect((await call(key, path, { id: 'some' })).status).toBe(403);
  }
  const { key, id, hash } = makeKey();
  for (const wrong of [
    { hash: key },
    { rights: ['root'] },
    { principal: 'a\n' },
    { createdBy: {} },
    { expires: 'soon' },
  ]) {
    const { status, body } = await call(admin, '/v1/keys', {
      id,
      hash,
      principal: 'p',
      rights: ['lock'],
      ...wrong,
    });
    expect([status, body.errors[0].pointer]).toEqual([400, Object.keys(wrong)[0]]);
    expect(JSON.stringify(body)).not.toContain(key);
  }
});

it('does not let a revoked key finish a request that it had begun', async () => {
  const key = await store({ rights: ['admin', 'operate'] });
  const { id, hash } = makeKey();
  const headers = { authorization: `Bearer ${key}`, 'content-type': 'application/json' };
  const begun = request(`${server.url}/v1/keys`, { method: 'POST', headers });
  const responded = once(begun, 'response') as Promise<[IncomingMessage]>;
  await new Promise((resolve) => begun.write(' ', resolve));
  await call(admin, '/v1/keys/revoke', { id: idOfKey(key) });
  begun.end(JSON.stringify({ id, hash, principal: 'p', rights: ['admin'] }));
  expect((await responded)[0].resume().statusCode).toBe(401);
});

it('revokes a pasted key, logs that, and explains mistakes', async () => {
  const [revoked, ...mistakes] = await Promise.all(
    [`--cluster ${shop}`, '--cluster typo', 'some --url http://127.0.0.1:1', 'some --cluster --file a'].map(
      (words) => run(`keys revoke ${words}`),
    ),
  );
  expect(revoked).toMatchObject({ code: 0, stderr: `revoked key ${idOfKey(shop)} in the cluster\n` });
  expect(mistakes).toMatchObject(
    ['has a key with the id typo', 'need --cluster', 'cannot be used with'].map((words) => ({
      code: 64,
      stderr: expect.stringContaining(words),
    })),
  );
  expect((await call(shop, '/v1/caller')).status).toBe(401);
  await until(() => expect(server.output).toContain('an API key was revoked'));
});

it("shows an admin its namespace's keys of both kinds, with the expired and the revoked ones", async () => {
  await store({ principal: 'past', rights: ['lock'], expires: '2001-01-01', comment: 'for operators' });
  await store({ principal: 'tenant', namespace: 'other', rights: ['lock'] });
  const keys = (await call(admin, '/v1/caller')).body.keys as Key[];
  expect(Object.fromEntries(keys.map((key) => [key.principal, key]))).toMatchObject({
    me: { source: 'file', expired: false, revoked: false },
    past: { source: 'cluster', expired: true, revoked: false },
    shop: { source: 'cluster', revoked: true },
  });
  expect(JSON.stringify(keys)).not.toMatch(/tenant|for operators|createdBy|revokedBy/);
});

it("revokes the file's admin key, and lets a new one in the file in", async () => {
  expect((await run(`keys revoke --cluster ${admin}`)).stderr).toContain('still in the keys file');
  expect(await run('keys list --cluster')).toMatchObject({ code: 77 });
  admin = (await run('keys create --principal again --right admin --right operate')).stdout.trim();
  await until(async () => expect((await call(admin, '/v1/keys')).status).toBe(200));
  await until(async () =>
    expect((await call(admin, '/v1/cluster')).body.problems).toMatchObject([{ code: 'revoked_key_in_file' }]),
  );
});

it('keeps a revocation through a restore, and warns if the replaced data is gone', async () => {
  const restore = (): Promise<Ran> => run('shards restore saved --accept-two-holders');
  await server.kill();
  expect(await restore()).toMatchObject({ code: 0, stderr: '' });
  await start();
  expect((await call(shop, '/v1/caller')).status).toBe(401);
  await server.kill();
  rmSync(join(folder, 'data'), { recursive: true });
  expect((await restore()).stderr).toContain(`will work: ${idOfKey(shop)} (shop)\n`);
});

it('needs a server with a keys file', async () => {
  await start([]);
  expect(await run('keys create --cluster --principal shop')).toMatchObject({
    code: 77,
    stdout: '',
    stderr: expect.stringContaining('--keys'),
  });
});
