/** Gateways in front of an owner, as operators see them. The tests build on each other. */
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { makeKey } from '../../../src/platform/config/access/keys.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import { openEtcdStore } from '../../../src/storage/etcd/store.ts';
import { readTtlRecord } from '../../../src/storage/slots/longest-ttl.ts';
import { CLUSTER_KEY, SLOT_PREFIX, TERM_PREFIX, TRAIL_PREFIX } from '../../../src/storage/slots/records.ts';
import { eachEntry, prefixEnd, type ShardStore } from '../../../src/storage/store.ts';
import { holdfast } from '../../cli/command.ts';
import { doctor, matching } from '../../cli/doctor/report.ts';
import { until } from '../../../harness/patience.ts';
import { PROVISION_MS, startTestShards } from '../../../harness/servers/etcd.ts';
import type { HoldfastServer } from '../../../harness/servers/holdfast.ts';
import { etcdMissing } from '../../servers/missing/etcd.ts';
import { HttpClient } from '../http.ts';
import { JsonSocket } from '../../../harness/sockets.ts';
import { Stage } from '../stores.ts';

const POLLED = { interval: 100 };
const [admin, tenant] = [makeKey(), makeKey()];
/** Together they are far longer than any field of an op. */
const PREFIXES = ['mine/', ...Array.from({ length: 63 }, (_, i) => `${i}`.padEnd(500, 'x'))];
const KEYS = {
  keys: [
    { id: admin.id, hash: admin.hash, principal: 'admin', rights: ['admin', 'operate'] },
    { id: tenant.id, hash: tenant.hash, principal: 'tenant', rights: ['admin'], prefixes: PREFIXES },
  ],
  limits: [{ principal: 'tenant', sockets: 1 }],
};
const COMMON = ['--keys', 'keys.yaml', '--workers', '1', '--failure-timeout', '10s'];
const GATEWAY = [...COMMON, '--role', 'gateway', '--data', 'gateway-data'];

const at = ({ url }: HoldfastServer, { key } = admin): HttpClient => new HttpClient(url, key);
const addressOf = ({ port }: HoldfastServer): string => `127.0.0.1:${port}`;

describe.skipIf(etcdMissing)('gateways', () => {
  const stage = new Stage('etcd', [1]);
  let store: ShardStore;
  let first: HoldfastServer;
  let owner: HoldfastServer;

  beforeAll(async () => {
    await stage.open();
    writeFileSync(join(stage.folder, 'keys.yaml'), JSON.stringify(KEYS));
    store = openEtcdStore({ name: 's0', engine: 'etcd', endpoints: stage.etcd[0].endpoints, weight: 1 });
  }, PROVISION_MS);
  afterAll(() => Promise.all([store?.close(), stage.close()]));

  const startGateway = (...args: string[]) => stage.start({ args: [...GATEWAY, ...args], apiKey: admin.key });

  async function expectListed(server: HoldfastServer, ...gateways: HoldfastServer[]): Promise<void> {
    await until(async () => {
      const listed: { address: string }[] = (await at(server).call('GET', '/v1/cluster')).body.gateways;
      expect(listed.map(({ address }) => address).sort()).toEqual(gateways.map(addressOf).sort());
    }, POLLED);
  }

  /** The living terms, and the term that owns each slot. */
  async function ownership(): Promise<string[]> {
    const all: string[] = [];
    await eachEntry(store, TERM_PREFIX, {}, ({ key }) => all.push(key));
    await eachEntry(store, SLOT_PREFIX, {}, ({ value }) =>
      all.push(JSON.parse(Buffer.from(value).toString()).owner),
    );
    return all;
  }

  test('need etcd shards', async () => {
    const { code, stderr } = await holdfast(['serve', '--port', '0', ...GATEWAY], stage.folder);
    expect([code, stderr]).toEqual([78, expect.stringContaining('--role gateway needs etcd shards')]);
    const { lines } = await doctor(['--offline', ...GATEWAY], stage.folder);
    expect(lines('files.shards')).toEqual(matching(/^fail.*needs etcd shards/));
  });

  test('wait for an owner to create the cluster, and write no files', async () => {
    first = await stage.spawn({ args: GATEWAY });
    await until(async () => {
      const { status, body } = await at(first).call('GET', '/readyz');
      expect([status, body.shards[0].reason]).toEqual([
        503,
        'no owner has created the cluster: if it is new, run holdfast shards init',
      ]);
    }, POLLED);
    expect(await store.get(CLUSTER_KEY)).toBeUndefined();
    owner = await stage.start({ args: COMMON, apiKey: admin.key });
    await first.listening();
    await first.serving(admin.key);
    expect(existsSync(join(stage.folder, 'gateway-data'))).toBe(false);
  });

  test('are listed while they run, link only to owners, and move no slot', async () => {
    const before = await ownership();
    const second = await startGateway();
    for (const server of [owner, first]) await expectListed(server, first, second);
    expect((await at(first).call('GET', '/v1/cluster')).body).toMatchObject({
      process: { role: 'gateway', lanes: 0 },
      processes: [{ address: addressOf(owner), link: 'up' }],
    });
    const { lines, failures } = await doctor([...GATEWAY, '--shards', 'shards.yaml'], stage.folder);
    expect([failures, lines('cluster.gateway').length, lines('cluster.link').length]).toEqual([[], 2, 1]);
    const { lockToken } = (await at(second).acquire('kept', { ttlMs: 60_000 })).body;
    await second.kill();
    expect((await at(first).release('kept', lockToken)).status).toBe(204);
    await expectListed(owner, first);
    expect(await ownership()).toEqual(before);
  });

  test('record a long TTL before they grant it', async () => {
    expect((await at(first).acquire('long', { ttlMs: LIMITS.ttlMsMax })).status).toBe(201);
    expect((await readTtlRecord(store)).record.notedMs).toBe(LIMITS.ttlMsMax);
  });

  test("count their sockets towards the owners' quotas, and the other way round", async () => {
    const open = ({ wsUrl }: HoldfastServer) =>
      JsonSocket.open(wsUrl, { headers: { authorization: `Bearer ${tenant.key}` } });
    for (const [holder, other] of [
      [first, owner],
      [owner, first],
    ]) {
      const socket = await until(() => open(holder), POLLED);
      await until(() => expect(open(other).then((one) => one.close())).rejects.toThrow('429'), POLLED);
      socket.close();
    }
  });

  test('serve the history from the audit log of an owner', async () => {
    const { status, body } = await at(first).call('GET', '/v1/locks/long/history');
    expect([status, body.detail]).toEqual([404, expect.stringContaining('Start the owners with --audit')]);
    await owner.stop();
    owner = await stage.start({ args: [...COMMON, '--audit', 'audit'], apiKey: admin.key });
    await first.serving(admin.key);
    for (const name of ['mine/1', 'other', 'mine/2']) await at(first).acquire(name, { ttlMs: 600_000 });
    const eventsOf = async (http: HttpClient, path: string) => (await http.call('GET', path)).body.events;
    const history = await eventsOf(at(first), '/v1/locks/other/history');
    expect(history).toEqual(await eventsOf(at(owner), '/v1/locks/other/history'));
    expect(history[0]).toMatchObject({ lock: 'other', principal: 'admin', address: '127.0.0.1' });
    const visible: { lock: string }[] = await eventsOf(at(first, tenant), '/v1/audit?principal=admin');
    expect(visible.map(({ lock }) => lock).sort()).toEqual(['mine/1', 'mine/2']);
  });

  test('keep serving that history, and its cursors, after a process with an empty log has joined', async () => {
    const path = '/v1/audit?principal=admin';
    const { events } = (await at(first).call('GET', path)).body;
    const { nextCursor } = (await at(first).call('GET', `${path}&limit=1`)).body;
    await until(async () => {
      expect((await store.range(TRAIL_PREFIX, prefixEnd(TRAIL_PREFIX), { limit: 1 })).entries).toEqual([]);
    }, POLLED);
    const second = await startGateway('--audit', 'empty');
    for (const server of [owner, first, second]) {
      expect((await at(server).call('GET', path)).body.events).toEqual(events);
      expect((await at(server).call('GET', `${path}&cursor=${nextCursor}`)).body.events).toEqual(
        events.slice(1),
      );
    }
    await second.stop();
  });

  test('serve the console, the metrics and the state of the shards, as owners do', async () => {
    const headers = { authorization: `Bearer ${admin.key}` };
    for (const { url } of [owner, first])
      for (const path of ['/console', '/metrics', '/v1/shards'])
        expect((await fetch(url + path, { headers })).status, url + path).toBe(200);
  });

  test('share one queue with the owners, and release their locks', async () => {
    const servers = [first, owner, first];
    let { lockToken } = (await at(owner).acquire('queue', { ttlMs: 600_000 })).body;
    const waits = [];
    for (const server of servers) {
      const length = waits.push(at(server).acquire('queue', { ttlMs: 600_000, waitMs: 300_000 }));
      await until(async () =>
        expect((await at(first).call('GET', '/v1/locks/queue')).body.queueLength).toBe(length),
      );
    }
    for (const [i, wait] of waits.entries()) {
      expect((await at(servers[i]).release('queue', lockToken)).status).toBe(204);
      ({ lockToken } = (await wait).body);
    }
  });

  test('apply the rate limit separately', async () => {
    const limited = await startGateway('--rate-limit', '100');
    const reads = Array.from({ length: 1_000 }, () => ({ op: 'get', name: 'mine/1' }));
    await until(async () => expect((await at(limited, tenant).batch(reads)).status).toBe(429));
    expect((await at(owner, tenant).batch(reads)).status).toBe(200);
    await limited.stop();
  });

  test('apply changes of the shards, and follow those of others', async () => {
    const [added] = await startTestShards([1]);
    onTestFinished(() => added.stop());
    const second = await startGateway();
    const shards = [stage.etcd[0], added].map(({ endpoints }, i) => ({
      ...{ name: `s${i}`, engine: 'etcd', endpoints, weight: [15, 1][i] },
    }));
    writeFileSync(join(stage.folder, 'shards.yaml'), JSON.stringify({ shards }));
    const env = { HOLDFAST_URL: first.url, HOLDFAST_API_KEY: admin.key, XDG_STATE_HOME: stage.folder };
    expect(await holdfast(['shards', 'apply', '--rate', '10000'], stage.folder, env)).toMatchObject({
      code: 0,
    });
    const reads = Array.from({ length: 200 }, (_, i) => ({ op: 'get', name: `read-${i}` }));
    await until(async () => {
      expect((await at(second).call('GET', '/v1/cluster')).body.shards[1].slots).toBeGreaterThan(100);
      expect((await at(second).batch(reads)).body.results).toMatchObject(reads.map(() => ({ status: 200 })));
    }, POLLED);
    expect(await second.stop()).toMatchObject({ code: 0 });
    await expectListed(owner, first);
  });
});
