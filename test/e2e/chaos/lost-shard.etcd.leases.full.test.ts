/**
 * One of two shards permanently loses all its members and data under load, and an operator declares it lost.
 */
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { startEtcd } from '../../../src/cli/dev/servers/etcd.ts';
import { openEtcdStore } from '../../../src/storage/etcd/store.ts';
import {
  decodeTermRecord,
  encodeTermRecord,
  LOST_KEY,
  TERM_PREFIX,
  termKey,
} from '../../../src/storage/slots/records.ts';
import { prefixEnd } from '../../../src/storage/store.ts';
import { holdfast, type Ran } from '../../cli/command.ts';
import { HttpClient } from '../http.ts';
import { PROVISION_MS, shardOn, type EtcdCluster } from '../../../harness/servers/etcd.ts';
import { etcdMissing } from '../../servers/missing/etcd.ts';
import { temporaryFolder } from '../../../harness/servers/holdfast.ts';
import { Processes } from '../../../harness/servers/processes.ts';
import { checkLinearizable } from '../../../harness/proofs/porcupine.ts';
import { checkClaims } from '../../../harness/chaos/checker.ts';
import { Contenders } from '../../../harness/chaos/contenders.ts';
import { until } from '../../../harness/patience.ts';

const LOCKS = 16;
/** The clients' TTL. After this time every lost lock has expired. */
const TTL_MS = 2_000;

describe.skipIf(etcdMissing)('a shard that lost everything', () => {
  let folder: Awaited<ReturnType<typeof temporaryFolder>>;
  let shards: EtcdCluster[] = [];
  let processes: Processes;
  let contenders: Contenders;

  beforeAll(async () => {
    folder = await temporaryFolder();
    const start = (name: string) => startEtcd({ dataFolder: join(folder.path, name) });
    shards = [await start('s0'), await start('s1')];
    const etcd = shards.map(({ endpoints }) => endpoints);
    processes = await Processes.start({ count: 2, etcd, folder: folder.path, args: ['--workers', '1'] });
    const wsUrl = (socket: number, tries: number): string => processes.places[(socket + tries) % 2].wsUrl;
    const names = Array.from({ length: LOCKS }, (_, i) => `contended/${i}`);
    contenders = new Contenders({ wsUrl, names, sockets: 2, clientsPerSocket: 8, ttlMs: TTL_MS });
    contenders.start();
  }, PROVISION_MS);

  afterAll(async () => {
    await processes?.kill();
    await Promise.all(shards.map((shard) => shard.stop()));
    await folder?.remove();
  });

  it('gets its slots back, without locks and with higher tokens, while the other one serves', async () => {
    const [first, second] = processes.places;
    const client = new HttpClient(second.url);
    const command = (url: string, ...args: readonly string[]): Promise<Ran> =>
      holdfast(['shards', 'apply', '--lost', 's1', ...args], folder.path, { HOLDFAST_URL: url });
    const confirmed = ['--yes', 's1', '--longest-ttl', `${TTL_MS}ms`];
    // No client relies on these locks. They only show which shard each name was in.
    const names = Array.from({ length: LOCKS }, (_, i) => `held/${i}`);
    for (const name of names) expect((await client.acquire(name, { ttlMs: 600_000 })).status).toBe(201);
    expect((await command(second.url, ...confirmed)).stderr).toContain('s1 has data');

    const [member] = shards[1].members;
    const lostAtUs = Date.now() * 1_000;
    await member.kill();
    await rm(join(folder.path, 's1', 'm0', 'data'), { recursive: true });
    await member.start();
    expect((await command(second.url)).stderr).toContain('nothing was done');

    // The frozen process blocks the first command until the process that runs the command is killed.
    const removeBystander = await addBystander(shards[0]);
    second.freeze();
    const cut = command(first.url, ...confirmed);
    await until(async () => await hasKey(shards[0], LOST_KEY));
    await first.kill();
    second.wake();
    await removeBystander();
    expect((await cut).code).toBe(69);
    const declared = await command(second.url, ...confirmed);
    expect(declared, declared.stderr).toMatchObject({ code: 0 });
    expect(declared.stdout).toMatch(/^Shard s1 has \d+ slots again, without locks/);
    // Requests for the lost shard wait until it is served.
    const again = await Promise.all(names.map((name) => client.acquire(name)));
    expect(new Set(again.map(({ status }) => status))).toEqual(new Set([409, 201]));
    for (const { status, body } of again)
      if (status === 201) expect(body.fencingToken).toBeGreaterThan(lostAtUs);

    await first.start();
    await processes.settled();
    await contenders.stop();
    expect([...contenders.wrong, ...checkClaims(contenders.held)]).toEqual([]);
    expect(await checkLinearizable(contenders.history)).toEqual([]);
  });
});

/**
 * Adds the term of a process that never votes, so that there is no majority to evict a frozen one. Without
 * a cluster key nobody connects to its address or suspects it. Returns a function that removes the term.
 */
async function addBystander(shard: EtcdCluster): Promise<() => Promise<void>> {
  const store = openEtcdStore(shardOn(shard));
  const { entries, revision } = await store.range(TERM_PREFIX, prefixEnd(TERM_PREFIX), { limit: 1 });
  const own = {
    process: 'bystander',
    address: 'bystander.invalid:1',
    born: revision,
    state: 'leaving',
  } as const;
  const key = termKey('0'.repeat(16));
  const value = encodeTermRecord({ ...decodeTermRecord(entries[0].value), ...own });
  await store.txn({ compares: [], changes: [{ put: key, value }] });
  return async () => {
    await store.txn({ compares: [], changes: [{ delete: key }] });
    await store.close();
  };
}

async function hasKey(shard: EtcdCluster, key: string): Promise<boolean> {
  const body = JSON.stringify({ key: Buffer.from(key).toString('base64'), count_only: true });
  const response = await fetch(`${shard.endpoints[0]}/v3/kv/range`, { method: 'POST', body });
  return 'count' in ((await response.json()) as object);
}
