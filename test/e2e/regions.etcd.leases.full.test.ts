/**
 * Tests one lock service in three regions, with one place across all of them and one place in the last region
 * only. It starts as a cluster without places, whose locks must survive. The regions differ only in name:
 * there is no network delay between them.
 */
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { LIMITS } from '../../src/platform/limits.ts';
import { leaderOf, PROVISION_MS, startTestShards, type EtcdCluster } from '../../harness/servers/etcd.ts';
import { etcdMissing } from '../servers/missing/etcd.ts';
import {
  spawnHoldfast,
  startHoldfast,
  temporaryFolder,
  type HoldfastServer,
} from '../../harness/servers/holdfast.ts';
import { succeed } from './api/jobs.ts';
import { HttpClient } from './http.ts';
import { until } from '../../harness/patience.ts';

const REGIONS = ['us-east', 'us-west', 'eu-west'] as const;
type Region = (typeof REGIONS)[number];

/** On a busy machine the home region may lose its lease, and needs this long to regain its slots. */
const HOME_MS = LIMITS.returnHomeMs + 30_000;

const names = (prefix: string, count = 20): string[] =>
  Array.from({ length: count }, (_, i) => `${prefix}${i}`);

/** A process and a client for it. */
interface Site {
  readonly server: HoldfastServer;
  readonly http: HttpClient;
}

interface ShardReport {
  readonly name: string;
  readonly slots: number;
  readonly owners: readonly { readonly address: string }[];
}

const addressOf = ({ server }: Site): string => `127.0.0.1:${server.port}`;

describe.skipIf(etcdMissing)('three regions', () => {
  let folder: Awaited<ReturnType<typeof temporaryFolder>>;
  let etcds: EtcdCluster[] = [];
  const sites = {} as Record<Region, Site>;
  /** The shards file. */
  let file: { readonly places: readonly object[]; readonly shards: readonly object[] };
  /** The address of the etcd member in the home region. */
  let home: string;
  /** The fencing token of a lock that was acquired before places were configured. */
  let kept: number;

  const start = async (region: Region, ...more: string[]): Promise<Site> => {
    const own = join(folder.path, region);
    await mkdir(own, { recursive: true });
    const args = [
      '--shards',
      join(folder.path, 'shards.yaml'),
      '--region',
      region,
      '--workers',
      '1',
      ...more,
    ];
    const server = await spawnHoldfast({ folder: own, args });
    sites[region] = { server, http: new HttpClient(server.url) };
    await server.listening();
    return sites[region];
  };

  /** Where the slots of the shards are, as this process sees it. */
  const owners = async ({ http }: Site): Promise<Record<string, readonly [number, string]>> => {
    const { body } = await http.call('GET', '/v1/cluster');
    const shards = body.shards as ShardReport[];
    return Object.fromEntries(
      shards.map(({ name, slots, owners: all }) => [name, [slots, all.map(({ address }) => address).join()]]),
    );
  };

  beforeAll(async () => {
    folder = await temporaryFolder();
    etcds = await startTestShards([3, 1, 1]);
    const [global, eu] = etcds.map(({ endpoints }) => endpoints);
    const places = [
      { name: 'global', regions: REGIONS },
      { name: 'eu-west', regions: ['eu-west'] },
    ];
    // Give each region a member, and give the home region one that is not the leader.
    const { url } = await leaderOf(etcds[0]);
    const members = [...global].sort((a, b) => Number(a === url) - Number(b === url));
    const everywhere = Object.fromEntries(REGIONS.map((region, i) => [region, [members[i]]]));
    home = members[0];
    const shards = [
      { name: 's0', place: 'global', engine: 'etcd', endpoints: everywhere },
      { name: 'e0', place: 'eu-west', engine: 'etcd', endpoints: { 'eu-west': eu } },
    ];
    const before = await startHoldfast({ folder: folder.path, etcd: [global], args: ['--workers', '1'] });
    const { body } = await new HttpClient(before.url).acquire('from-before', { ttlMs: 600_000 });
    kept = body.fencingToken;
    await before.stop();
    file = { places, shards };
    await writeFile(join(folder.path, 'shards.yaml'), JSON.stringify(file));
    await start('us-east');
    await Promise.all([start('us-west'), start('eu-west')]);
  }, PROVISION_MS);

  afterAll(async () => {
    await Promise.all(Object.values(sites).map(({ server }) => server.kill()));
    await Promise.all(etcds.map((etcd) => etcd.stop()));
    await folder.remove();
  });

  test('each place is served in its home region', async () => {
    const expected = {
      s0: [4_096, addressOf(sites['us-east'])],
      e0: [4_096, addressOf(sites['eu-west'])],
    };
    for (const region of REGIONS)
      await until(async () => expect(await owners(sites[region])).toEqual(expected), { timeout: HOME_MS });
  });

  test('the leader of etcd is moved to the home, and a metric says so', async () => {
    const { http } = sites['us-east'];
    const metrics = async (): Promise<unknown> => (await http.call('GET', '/metrics')).body;
    const line = 'holdfast_shard_leader_away{shard="s0",region="us-east"} 0';
    await until(async () => expect(await metrics()).toContain(line), { timeout: HOME_MS });
    expect((await leaderOf(etcds[0])).url).toBe(home);
  });

  test('a lock from before there were places is still held', async () => {
    const { status, body } = await sites['eu-west'].http.acquire('from-before');
    expect([status, body.holder?.fencingToken]).toEqual([409, kept]);
  });

  test.each([[''], ['@eu-west:']])(
    'a name %sorder-… requested in three regions at once is one lock',
    async (place) => {
      for (const name of names(`${place}order-`)) {
        const responses = await Promise.all(REGIONS.map((region) => sites[region].http.acquire(name)));
        expect(responses.map(({ status }) => status).sort()).toEqual([201, 409, 409]);
        const { lockToken } = responses.find(({ status }) => status === 201)!.body;
        expect((await sites['us-west'].http.release(name, lockToken)).status).toBe(204);
      }
    },
  );

  test("the first place's long spelling can't be acquired, but its claims can still be addressed", async () => {
    const { http } = sites['us-east'];
    const name = '@global:order-7';
    expect((await http.acquire(name)).body).toMatchObject({
      code: 'bad_request',
      detail: expect.stringContaining('"order-7"'),
    });
    expect((await http.batch([{ op: 'acquire', name }])).body.results[0].status).toBe(400);
    expect((await http.call('POST', `/v1/jobs/${name}/skip`, { body: { key: 'k' } })).status).toBe(400);
    expect((await http.renew(name, crypto.randomUUID())).body.code).toBe('not_held');
  });

  test('a firing is recorded in the place of its job, and a listing has the jobs of all places', async () => {
    const { http } = sites['us-east'];
    await succeed(http, [
      ['report', 'mon'],
      ['@eu-west:report', 'tue'],
    ]);
    const { jobs } = (await http.call('GET', '/v1/jobs')).body;
    expect(jobs).toMatchObject([
      { name: 'report', last: { key: 'mon' } },
      { name: '@eu-west:report', last: { key: 'tue' } },
    ]);
    expect((await http.call('GET', '/v1/jobs/@mars:report')).status).toBe(400);
  });

  test('an unknown place is rejected, and a listing has the locks of all places', async () => {
    const { http } = sites['us-east'];
    const { status, body } = await http.acquire('@mars:order-7');
    expect([status, body.code]).toEqual([400, 'bad_request']);
    expect(JSON.stringify(body)).toContain('must name a place; there are global, eu-west');
    const taken = ['list-1', '@eu-west:list-1'];
    for (const name of taken) expect((await http.acquire(name)).status).toBe(201);
    const listed = (await http.call('GET', '/v1/locks')).body.locks as { readonly name: string }[];
    expect(listed.map(({ name }) => name).sort()).toEqual([...taken, 'from-before'].sort());
    const batch = taken.map((name) => ({ op: 'acquire', name: `${name}-both` }));
    expect((await http.batch(batch, { atomic: true })).status).toBe(200);
  });

  test('an added shard gets only slots of its own place, whichever region receives the request', async () => {
    const { http } = sites['us-west'];
    const endpoints = { 'eu-west': etcds[2].endpoints };
    const added = { name: 'e1', place: 'eu-west', engine: 'etcd', endpoints };
    const [s0, e0] = file.shards;
    const body = { places: file.places, shards: [s0, { ...e0, weight: 40 }, added], movesPerSecond: 10_000 };
    const { moves, slotsToMove } = (await http.call('POST', '/v1/shards/plan', { body })).body;
    expect(moves).toMatchObject([{ from: 'e0', to: 'e1', slots: slotsToMove }]);
    const applied = await http.call('POST', '/v1/shards/apply', { body });
    expect(applied.status, JSON.stringify(applied.body)).toBe(200);
    const eu = addressOf(sites['eu-west']);
    await until(
      async () => {
        const expected = { s0: [4_096, addressOf(sites['us-east'])], e0: [4_096 - slotsToMove, eu] };
        expect(await owners(sites['us-east'])).toEqual({ ...expected, e1: [slotsToMove, eu] });
      },
      { timeout: HOME_MS },
    );
    expect((await http.acquire('@eu-west:list-1')).status).toBe(409);
    // Each place is balanced separately, so a shard that is alone in its place keeps its slots.
    const balanced = (await http.call('POST', '/v1/shards/plan', { body: { balance: true } })).body;
    expect(balanced).toMatchObject({ weights: { s0: 100, e0: expect.any(Number), e1: expect.any(Number) } });
    for (const { from, to } of balanced.moves) expect([from, to].sort()).toEqual(['e0', 'e1']);
    expect(
      (await http.call('POST', '/v1/shards/plan', { body: { ...body, places: undefined } })).status,
    ).toBe(400);
  });

  test('the home dies: the next region owns its slots, and the locks are still held', async () => {
    const held = await Promise.all(names('kept-').map((name) => sites['eu-west'].http.acquire(name)));
    await sites['us-east'].server.kill();
    const { http } = sites['eu-west'];
    for (const [i, name] of names('kept-').entries()) {
      let response = await http.acquire(name);
      // Retry until another process has taken over.
      while (response.status >= 503) response = await http.acquire(name);
      expect(response).toMatchObject({ status: 409 });
      const { lockToken, fencingToken } = held[i].body;
      expect((await http.release(name, lockToken)).status).toBe(204);
      expect((await sites['us-west'].http.acquire(name)).body.fencingToken).toBeGreaterThan(fencingToken);
    }
    // Slots that requests wait for are taken over first.
    await until(async () =>
      expect((await owners(sites['eu-west'])).s0).toEqual([4_096, addressOf(sites['us-west'])]),
    );
  });

  test('a region serves its own place while all others are gone, also after a restart', async () => {
    await sites['us-west'].server.kill();
    await etcds[0].stop();
    etcds = etcds.slice(1);
    const { http, server } = sites['eu-west'];
    const token = (await http.acquire('@eu-west:alone')).body.fencingToken;
    for (const name of names('@eu-west:alone-')) expect((await http.acquire(name)).status).toBe(201);
    const sessionId = 'eu-west.0123456789abcdef';
    expect((await http.call('POST', '/v1/sessions', { body: { sessionId } })).status).toBe(201);
    expect((await http.acquire('@eu-west:of-session', { sessionId })).status).toBe(201);
    expect((await http.session('PUT', sessionId)).status).toBe(200);
    await server.kill();
    const again = await start('eu-west', '--request-timeout-ms', '1000');
    await until(
      async () => {
        const { status, body } = await again.http.acquire('@eu-west:alone');
        expect([status, body.holder?.fencingToken]).toEqual([409, token]);
      },
      { timeout: 20_000 },
    );
    expect((await again.http.acquire('order-7')).status).toBe(503);
  });
});
