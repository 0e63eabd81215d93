/**
 * `holdfast keys --cluster` with two etcd shards, two owners and a gateway, each with a keys file of its own. The
 * tests build on each other.
 */
import { execFile } from 'node:child_process';
import { copyFileSync, mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { until } from '../../../harness/patience.ts';
import { type EtcdCluster, PROVISION_MS, shardOn } from '../../../harness/servers/etcd.ts';
import { type HoldfastServer, spawnHoldfast } from '../../../harness/servers/holdfast.ts';
import { provideTool } from '../../../harness/servers/programs/table.ts';
import { JsonSocket } from '../../../harness/sockets.ts';
import { startEtcd } from '../../../src/cli/dev/servers/etcd.ts';
import { freePorts } from '../../../src/cli/dev/servers/ports.ts';
import { idOfKey } from '../../../src/platform/config/access/keys.ts';
import { openStore } from '../../../src/storage/open.ts';
import { KEYS_KEY } from '../../../src/storage/slots/key-copy.ts';
import { holdfast, type Ran } from '../../cli/command.ts';
import { useFolder } from '../../folder.ts';
import { etcdMissing } from '../../servers/missing/etcd.ts';
import { HttpClient } from '../http.ts';

const ROLES = { m1: ['--workers', '1'], m2: ['--workers', '1'], gateway: ['--role', 'gateway'] };
type Machine = keyof typeof ROLES;

describe.skipIf(etcdMissing)('the keys of a cluster', { timeout: PROVISION_MS }, () => {
  const folder = useFolder();
  const etcds: EtcdCluster[] = [];
  const servers = new Map<Machine, HoldfastServer>();
  let ports: number[];
  let admin: string;
  /** In the files of m2 and the gateway alone. */
  let filed: string;
  let shop: string;
  let later: string;

  function run(words: string, key = admin, through: Machine = 'm1'): Promise<Ran> {
    const url = servers.get(through)?.url;
    return holdfast(words.split(' '), folder, url ? { HOLDFAST_URL: url, HOLDFAST_API_KEY: key } : {});
  }

  async function create(words: string, ...caller: [key?: string, through?: Machine]): Promise<string> {
    const ran = await run(`keys create ${words}`, ...caller);
    expect(ran).toMatchObject({ code: 0 });
    return ran.stdout.trim();
  }

  async function spawn(name: Machine): Promise<HoldfastServer> {
    const args = [
      '--shards',
      '../shards.yaml',
      '--keys',
      'keys.yaml',
      '--failure-timeout',
      '3s',
      ...ROLES[name],
    ];
    const server = await spawnHoldfast({ folder: join(folder, name), args });
    servers.set(name, server);
    return server;
  }

  const statusAt = async ({ url }: HoldfastServer, key: string): Promise<number> =>
    (await new HttpClient(url, key).call('GET', '/v1/caller')).status;
  const statusesOf = (key: string): Promise<number[]> =>
    Promise.all(Array.from(servers.values(), (server) => statusAt(server, key)));
  const allServe = (): Promise<unknown> =>
    Promise.all(Array.from(servers.values(), (one) => one.serving(admin)));

  async function copyIn(shard: number): Promise<string> {
    const store = openStore(shardOn(etcds[shard]), folder);
    return String(Buffer.from((await store.get(KEYS_KEY).finally(() => store.close()))?.value ?? []));
  }

  async function loadSnapshots(): Promise<void> {
    const { path } = await provideTool('etcdutl');
    for (const { members } of etcds) await members[0].kill();
    for (const i of etcds.keys()) {
      const [data, peer] = [join(folder, `s${i}/m0/data`), `http://127.0.0.1:${ports[2 * i + 1]}`];
      const flags = ['--name=m0', `--initial-cluster=m0=${peer}`, `--initial-advertise-peer-urls=${peer}`];
      rmSync(data, { recursive: true });
      await promisify(execFile)(path, [
        'snapshot',
        'restore',
        join(folder, `saved/s${i}.db`),
        `--data-dir=${data}`,
        ...flags,
      ]);
    }
    await Promise.all(etcds.map(({ members }) => members[0].start()));
  }

  beforeAll(async () => {
    ports = await freePorts(4);
    for (const i of [0, 1])
      etcds.push(
        await startEtcd({ dataFolder: join(folder, `s${i}`), ports: ports.slice(2 * i, 2 * i + 2) }),
      );
    writeFileSync(
      join(folder, 'shards.yaml'),
      JSON.stringify({ shards: etcds.map((one, i) => shardOn(one, `s${i}`)) }),
    );
    for (const name of Object.keys(ROLES)) mkdirSync(join(folder, name));
    admin = await create('--principal me --right admin --right operate --file m1/keys.yaml');
    copyFileSync(join(folder, 'm1/keys.yaml'), join(folder, 'm2/keys.yaml'));
    filed = await create('--principal old --right admin --right operate --file m2/keys.yaml');
    copyFileSync(join(folder, 'm2/keys.yaml'), join(folder, 'gateway/keys.yaml'));
    await (await spawn('m1')).serving(admin);
    await spawn('m2');
    await spawn('gateway');
    await allServe();
  }, PROVISION_MS);
  afterAll(async () => {
    await Promise.all(Array.from(servers.values(), (server) => server.kill()));
    await Promise.all(etcds.map((etcd) => etcd.stop()));
  });

  it('has a new key on every process when the command ends, and stores only its hash', async () => {
    shop = await create('--cluster --principal shop --prefix shop/', filed, 'gateway');
    expect(await statusesOf(shop)).toEqual([200, 200, 200]);
    const client = new HttpClient(servers.get('m1')!.url, shop);
    expect((await client.acquire('shop/a', { ttlMs: 1_000 })).status).toBe(201);
    expect((await client.acquire('other')).status).toBe(403);
    expect(await copyIn(0)).toContain(idOfKey(shop));
    expect(await copyIn(1)).not.toContain(shop.slice(-43));
    expect(await run('shards backup saved --shards shards.yaml')).toMatchObject({ code: 0 });
  });

  it("revokes a key in other machines' files, closes its sockets, and lists what it has created", async () => {
    const headers = { authorization: `Bearer ${filed}` };
    const socket = await JsonSocket.open(servers.get('gateway')!.wsUrl, { headers });
    const { code, stderr } = await run(`keys revoke --cluster ${idOfKey(filed)}`);
    expect([code, stderr]).toEqual([0, expect.stringContaining(`stay valid: ${idOfKey(shop)} (shop)`)]);
    expect(stderr).toContain(`127.0.0.1:${servers.get('m2')!.port}`);
    expect(await statusesOf(filed)).toEqual([401, 401, 401]);
    expect((await socket.closed).code).toBe(1008);
    expect((await run('keys list --cluster', admin, 'm2')).stdout).toMatch(/old +default +\(revoked\) +file/);
  });

  it('names a shard that is down, repairs it later, and keeps the keys through an outage', async () => {
    await etcds[1].members[0].kill();
    const created = await run('keys create --cluster --principal later');
    expect(created).toMatchObject({ code: 75, stderr: expect.stringContaining('not confirmed by shard s1') });
    later = created.stdout.trim();
    expect(await run(`keys revoke --cluster ${idOfKey(shop)}`)).toMatchObject({ code: 75 });
    await until(async () => expect(await statusesOf(shop)).toEqual([401, 401, 401]));

    await etcds[0].members[0].kill();
    expect(await statusesOf(later)).toEqual([200, 200, 200]);
    await servers.get('gateway')!.kill();
    const starting = await spawn('gateway');
    expect(await until(() => statusAt(starting, later))).toBe(503);
    expect(await statusAt(starting, filed)).toBe(503);

    await Promise.all(etcds.map(({ members }) => members[0].start()));
    await allServe();
    await until(async () => expect(await copyIn(1)).toBe(await copyIn(0)));
    await until(async () =>
      expect(await run(`keys revoke --cluster ${idOfKey(shop)}`)).toMatchObject({ code: 0 }),
    );
  });

  it('brings no revoked key back in a restore, and loses no new one', async () => {
    // A shard whose locks have not changed would count as having its snapshot already.
    const client = new HttpClient(servers.get('m1')!.url, later);
    const ops = Array.from({ length: 32 }, (_, i) => ({ op: 'acquire', name: `after-${i}`, ttlMs: 1_000 }));
    await until(async () =>
      expect((await client.batch(ops)).body.results).toMatchObject(ops.map(() => ({ status: 201 }))),
    );
    await Promise.all(Array.from(servers.values(), (server) => server.kill()));
    servers.clear();
    const restore = (): Promise<Ran> => run('shards restore saved --shards shards.yaml --accept-two-holders');
    expect(await restore()).toMatchObject({ code: 65 });
    await loadSnapshots();
    expect(await restore()).toMatchObject({ code: 0, stderr: '' });
    await (await spawn('m2')).serving(admin);
    expect(await Promise.all([shop, filed, later].map(statusesOf))).toEqual([[401], [401], [200]]);
  });

  it('repairs shards that go back under a running process, and warns if no process has seen the newer data', async () => {
    const accept = (): Promise<Ran> => run('shards restored s0 --unnoticed --longest-ttl 1h', admin, 'm2');
    const before = await copyIn(0);
    await loadSnapshots();
    await until(async () => expect([await copyIn(0), await copyIn(1)]).toEqual([before, before]));
    await until(async () => expect(await accept()).toMatchObject({ code: 0, stderr: '' }));

    await servers.get('m2')!.kill();
    await loadSnapshots();
    await spawn('m2');
    const warning = expect.stringContaining(`will work: ${idOfKey(shop)} (shop)`);
    await until(async () => expect(await accept()).toMatchObject({ code: 0, stderr: warning }));
  });
});
