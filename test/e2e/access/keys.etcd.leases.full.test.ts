/**
 * Tests API keys with real processes: created with the command line, checked by
 * the service, revoked while it runs.
 */
import { copyFileSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { holdfast } from '../../cli/command.ts';
import { pause, type HoldfastServer } from '../../../harness/servers/holdfast.ts';
import { etcdMissing } from '../../servers/missing/etcd.ts';
import { PROVISION_MS } from '../../../harness/servers/etcd.ts';
import { HttpClient } from '../http.ts';
import { BinarySocket, JsonSocket } from '../../../harness/sockets.ts';
import { Stage } from '../stores.ts';
import { until } from '../../../harness/patience.ts';
import { probeLink } from '../../../src/cluster/peers/probe.ts';

const bearer = (key: string) => ({ authorization: `Bearer ${key}` });

describe.skipIf(etcdMissing)('a service with API keys', () => {
  const stage = new Stage('etcd');
  beforeAll(() => stage.open(), PROVISION_MS);
  afterAll(() => stage.close());

  const secrets: string[] = [];
  let file: string;
  let admin: string;
  let team: string;
  let tenant: string;
  const as = (key?: string, server: HoldfastServer = stage.server) => new HttpClient(server.url, key);

  async function create(path: string, ...args: string[]): Promise<string> {
    const ran = await holdfast(['keys', 'create', '--file', path, ...args], stage.folder);
    expect([ran.stderr, ran.code]).toEqual([expect.stringContaining('added key'), 0]);
    secrets.push(ran.stdout.trim());
    return ran.stdout.trim();
  }

  /**
   * Replaces the keys file, and expects one line of the log from the service's poll and then one from SIGHUP.
   * An earlier signal would race with the poll. Returns the fields of both lines.
   */
  async function reload(text: string, words: string): Promise<object[]> {
    const lines = (): string[] => stage.server.output.match(new RegExp(`^.*${words}.*\n`, 'gm')) ?? [];
    const before = lines().length;
    writeFileSync(`${file}.new`, text);
    renameSync(`${file}.new`, file);
    await until(() => expect(lines()).toHaveLength(before + 1), { timeout: 10_000 });
    stage.server.signal('SIGHUP');
    await until(() => expect(lines()).toHaveLength(before + 2), { timeout: 10_000 });
    return lines()
      .slice(before)
      .map((line) => JSON.parse(line));
  }

  beforeAll(async () => {
    file = join(stage.folder, 'keys.yaml');
    admin = await create(file, '--principal', 'ops', '--right', 'admin');
    team = await create(file, '--principal', 'team', '--prefix', 'team/');
    tenant = await create(file, '--principal', 'team', '--namespace', 'tenant');
    await stage.start(startOptions());
  });

  const startOptions = () => ({
    args: ['--keys', file, '--host', '0.0.0.0', '--log', 'json'],
    apiKey: admin,
  });

  test('requires a key on any address, except for health checks', async () => {
    expect(stage.server.output).toContain('0.0.0.0');
    for (const path of ['/healthz', '/readyz']) expect((await as().call('GET', path)).status).toBe(200);
    for (const path of ['/v1/locks', '/v1/cluster', '/metrics', '/openapi.json', '/v1/locks/a']) {
      const { status, headers, body } = await as().call('GET', path);
      expect([status, headers.get('www-authenticate'), body.code]).toEqual([
        401,
        'Bearer',
        'unauthenticated',
      ]);
      expect((await as(`${team.slice(0, -1)}!`).call('GET', path)).status).toBe(401);
    }
    await expect(JsonSocket.open(stage.server.wsUrl)).rejects.toThrow('refused with 401');
    await expect(BinarySocket.open(stage.server.wsUrl, bearer('hf_x'))).rejects.toThrow('refused with 401');
  });

  test('rejects a peer that knows only the ids which the API shows', async () => {
    const { body, headers } = await as(admin).call('GET', '/v1/cluster');
    const credentials = {
      cluster: headers.get('holdfast-cluster')!,
      key: undefined,
      derivedKey: new Uint8Array(0),
    };
    const target = { id: body.process.id, address: `127.0.0.1:${stage.server.port}` };
    expect(await probeLink(credentials, target)).toContain('the cluster keys differ');
  });

  test("enforces each key's rights on calls, batch items and frames", async () => {
    expect((await as(team).acquire('team/1', { ttlMs: 600_000 })).status).toBe(201);
    expect((await as(team).acquire('other')).body).toMatchObject({ status: 403, code: 'forbidden' });
    expect((await as(team).call('GET', '/metrics')).status).toBe(403);
    expect((await as(admin).call('GET', '/metrics')).status).toBe(200);
    const ops = ['team/2', 'other', 'team/3'].map((name) => ({ op: 'acquire', name }));
    const statuses = (responses: { status: number }[]): number[] => responses.map(({ status }) => status);
    expect(statuses((await as(team).batch(ops)).body.results)).toEqual([201, 403, 201]);
    const json = await JsonSocket.open(stage.server.wsUrl, { headers: bearer(team) });
    const binary = await BinarySocket.open(stage.server.wsUrl, bearer(team));
    const names = ['team/4', 'other', 'team/2'];
    expect(statuses(await json.askAll(names.map((name) => ({ op: 'acquire', name }))))).toEqual([
      201, 403, 409,
    ]);
    expect(statuses(await binary.askAll(names.map((name) => ({ op: 'acquire', name }))))).toEqual([
      409, 403, 409,
    ]);
    json.close();
    binary.close();
    const listed = await as(team).call('GET', '/v1/locks');
    expect(listed.body.locks.map(({ name }: { name: string }) => name).sort()).toEqual([
      'team/1',
      'team/2',
      'team/3',
      'team/4',
    ]);
  });

  test('keeps namespaces apart, whichever process receives the request', async () => {
    const servers = [stage.server, await stage.join(startOptions())];
    for (let i = 0; i < 20; i++) {
      const name = `team/apart-${i}`;
      const [one, other] = [servers[i % servers.length], servers[(i + 1) % servers.length]];
      const mine = (await as(team, one).acquire(name)).body;
      const theirs = await as(tenant, other).acquire(name);
      expect([theirs.status, theirs.body.name]).toEqual([201, name]);
      expect((await as(tenant, one).release(name, mine.lockToken)).status).toBe(410);
      expect((await as(tenant, one).acquire(name)).status).toBe(409);
      expect((await as(team, other).verify(name, { lockToken: mine.lockToken })).body.current).toBe(true);
    }
    for (const server of servers) {
      const list = async (key: string): Promise<string[]> =>
        (await as(key, server).call('GET', '/v1/locks?limit=1000&prefix=team%2Fapart')).body.locks.map(
          ({ name }: { name: string }) => name,
        );
      expect(await list(tenant)).toHaveLength(20);
      expect((await list(admin)).sort()).toEqual((await list(tenant)).sort());
    }
    await Promise.all(servers.slice(1).map((server) => server.stop()));
  });

  test('reveals nothing of other namespaces, even in cursors', async () => {
    // Enough names that some share a slot, where a page can end at any of them. The visible ones come
    // last.
    const namesOf = (word: string) => Array.from({ length: 400 }, (_, i) => `${word}-${i}`).sort();
    for (const [key, word] of [
      [admin, 'visible'],
      [tenant, 'hidden'],
    ]) {
      const ops = namesOf(word).map((name) => ({ op: 'acquire', name, ttlMs: 600_000 }));
      const { body } = await as(key).batch(ops);
      expect(body.results.every(({ status }: { status: number }) => status === 201)).toBe(true);
    }
    const { names, decoded } = await walk(as(admin), '');
    expect(names.filter((name) => !name.startsWith('team/')).sort()).toEqual(namesOf('visible'));
    expect(decoded).toContain('visible-');
    expect(decoded).not.toContain('hidden-');
    expect((await walk(as(tenant), '&prefix=h')).names.sort()).toEqual(namesOf('hidden'));
  });

  test('shows each key only the busiest locks that it may read', async () => {
    const narrow = team;
    for (const [key, name] of [
      [admin, 'top-admin'],
      [narrow, 'team/top'],
      [tenant, 'top-tenant'],
    ])
      expect([201, 409]).toContain((await as(key).acquire(name)).status);
    for (const by of ['rate', 'held']) {
      const names = async (key: string): Promise<string[]> => {
        const { body } = await as(key).call('GET', `/v1/top?by=${by}&limit=100`);
        return body.locks.map(({ name }: { name: string }) => name);
      };
      const [all, ofTeam, ofTenant] = [await names(admin), await names(narrow), await names(tenant)];
      expect(all).not.toContain('top-tenant');
      expect(ofTeam.filter((name) => !name.startsWith('team/'))).toEqual([]);
      expect(ofTeam.length).toBeGreaterThan(0);
      expect(ofTenant).not.toContain('top-admin');
      expect(ofTenant.length).toBeGreaterThan(0);
    }
  });

  test('reload: a revoked key stops working and its sockets close, and a new key is accepted', async () => {
    // The service polls its file, so the commands edit a draft.
    const draft = join(stage.folder, 'draft.yaml');
    copyFileSync(file, draft);
    const brief = await create(draft, '--principal', 'brief', '--right', 'lock');
    expect((await as(brief).acquire('brief')).status).toBe(401);
    await reload(readFileSync(draft, 'utf8'), 'API keys reloaded');
    expect((await as(brief).acquire('brief')).status).toBe(201);
    const sockets = [
      await JsonSocket.open(stage.server.wsUrl, { headers: bearer(brief) }),
      await BinarySocket.open(stage.server.wsUrl, bearer(brief)),
    ];
    const kept = await JsonSocket.open(stage.server.wsUrl, { headers: bearer(team) });
    const revoked = await holdfast(['keys', 'revoke', brief, '--file', draft], stage.folder);
    expect(revoked.code).toBe(0);
    const logged = await reload(readFileSync(draft, 'utf8'), 'API keys reloaded');
    for (const socket of sockets) expect(await socket.closed).toEqual({ code: 1008 });
    expect((await as(brief).get('brief')).status).toBe(401);
    expect((await kept.ask({ op: 'ping' })).status).toBe(200);
    kept.close();
    expect(logged).toMatchObject([1, 0].map((removed) => ({ keys: 3, added: 0, changed: 0, removed })));
  });

  test('reload: an invalid file changes nothing', async () => {
    const good = readFileSync(file, 'utf8');
    for (const broken of [`keys: [${team}`, `keys: [{id: ${team}}]`, `${team}: 1`]) {
      await reload(broken, 'API keys not reloaded');
      expect((await as(team).acquire('team/1')).status).toBe(409);
    }
    writeFileSync(file, good);
  });

  test('no secret is ever in the log', async () => {
    await as(team).call('POST', '/v1/locks/x', { text: '{' });
    await as(team).call('GET', `/v1/locks/${team}`);
    await pause(50);
    expect(secrets.length).toBeGreaterThan(3);
    for (const secret of secrets) {
      for (const part of [secret, secret.slice(-43), secret.slice(-43, -20)]) {
        expect(stage.server.output).not.toContain(part);
      }
    }
    expect(stage.server.output).not.toContain('sha256:');
  });
});

/** Reads all pages of a listing. `decoded` is what a client can decode from the cursors. */
async function walk(http: HttpClient, query: string): Promise<{ names: string[]; decoded: string }> {
  const names: string[] = [];
  let decoded = '';
  for (let cursor = ''; ;) {
    const { locks, nextCursor } = (await http.call('GET', `/v1/locks?limit=1${query}${cursor}`)).body;
    names.push(...locks.map(({ name }: { name: string }) => name));
    if (nextCursor === undefined) return { names, decoded };
    decoded += Buffer.from(nextCursor, 'base64url').toString();
    cursor = `&cursor=${nextCursor}`;
  }
}
