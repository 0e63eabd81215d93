/** Tests how long a lost shard stays unserved if the operator does not specify the longest TTL. */
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { startEtcd } from '../../../src/cli/dev/servers/etcd.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import { holdfast, type Ran } from '../../cli/command.ts';
import { HttpClient } from '../http.ts';
import { PROVISION_MS, type EtcdCluster } from '../../../harness/servers/etcd.ts';
import { etcdMissing } from '../../servers/missing/etcd.ts';
import { temporaryFolder } from '../../../harness/servers/holdfast.ts';
import { Processes } from '../../../harness/servers/processes.ts';

/** Enough names that each shard has some. */
const NAMES = Array.from({ length: 16 }, (_, i) => `lock-${i}`);
const HOUR_MS = 3_600_000;

describe.skipIf(etcdMissing)('the locks of a lost shard', () => {
  let folder: Awaited<ReturnType<typeof temporaryFolder>>;
  let shards: EtcdCluster[] = [];
  let processes: Processes;
  let client: HttpClient;
  let held = 0;

  beforeAll(async () => {
    folder = await temporaryFolder();
    const start = (name: string) => startEtcd({ dataFolder: join(folder.path, name) });
    shards = [await start('s0'), await start('s1')];
    const etcd = shards.map(({ endpoints }) => endpoints);
    processes = await Processes.start({ count: 1, etcd, folder: folder.path, args: ['--workers', '1'] });
    client = new HttpClient(processes.places[0].url);
  }, PROVISION_MS);

  afterAll(async () => {
    await processes?.kill();
    await Promise.all(shards.map((shard) => shard.stop()));
    await folder?.remove();
  });

  async function takeAll(ttlMs: number): Promise<void> {
    for (const name of NAMES) {
      const { status, body } = await client.acquire(name, { ttlMs });
      expect(status, JSON.stringify(body)).toBe(201);
      expect((await client.release(name, body.lockToken)).status).toBe(204);
    }
    expect((await client.acquire(`held-${++held}`, { ttlMs })).status).toBe(201);
  }

  async function lose(): Promise<void> {
    const [member] = shards[1].members;
    await member.kill();
    await rm(join(folder.path, 's1', 'm0', 'data'), { recursive: true });
    await member.start();
  }

  function declare(...args: readonly string[]): Promise<Ran> {
    const command = ['shards', 'apply', '--lost', 's1', '--yes', 's1', ...args];
    return holdfast(command, folder.path, { HOLDFAST_URL: client.url });
  }

  it('cause a wait of one minute if all TTLs were shorter', async () => {
    await takeAll(10_000);
    await lose();
    const declared = await declare('--json');
    expect(declared, declared.stderr).toMatchObject({ code: 0 });
    const { waitMs, waitFrom } = JSON.parse(declared.stdout);
    expect(waitFrom).toBe('noted');
    expect(waitMs).toBeGreaterThanOrEqual(LIMITS.ttlUnrecordedMs);
    expect(waitMs).toBeLessThan(LIMITS.ttlUnrecordedMs + 100);
  });

  it('cause a shorter wait if the operator specifies one, even later', async () => {
    const declared = await declare('--longest-ttl', '1s');
    expect(declared, declared.stderr).toMatchObject({ code: 0 });
    expect(declared.stdout).toContain('They will be served in 1');
    await takeAll(10_000);
  });

  it('cause a wait of an hour once a lock has had a TTL of an hour', async () => {
    await takeAll(HOUR_MS);
    await lose();
    const declared = await declare('--json');
    expect(declared, declared.stderr).toMatchObject({ code: 0 });
    const { waitMs, waitFrom } = JSON.parse(declared.stdout);
    expect(waitFrom).toBe('noted');
    expect(waitMs).toBeGreaterThan(HOUR_MS);
    expect(waitMs).toBeLessThan(1.2 * HOUR_MS);
    expect((await declare('--longest-ttl', '1s')).code).toBe(0);
    await takeAll(HOUR_MS);
  });

  it('need not be queried when a process starts, because the other shard has recorded the long TTLs', async () => {
    const [place] = processes.places;
    await place.stop();
    await shards[1].members[0].kill();
    await place.start();
    const statuses = new Set<number>();
    const responses = NAMES.map((name) => client.acquire(name, { ttlMs: HOUR_MS }));
    for (const { status } of await Promise.all(responses)) statuses.add(status);
    // Acquires of locks in the stopped shard are rejected.
    expect(statuses).toEqual(new Set([201, 503]));
    const longer = NAMES.map((name) => client.acquire(`${name}-longer`, { ttlMs: 5 * HOUR_MS }));
    for (const { status, body } of await Promise.all(longer))
      expect([status, body.code]).toEqual([503, 'shard_unavailable']);
    await shards[1].members[0].start();
  });
});
