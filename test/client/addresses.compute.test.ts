/** A client with addresses that lead to another cluster, or to a process that can't serve. */
import { describe, expect, test } from 'vitest';
import { http } from '../../src/client/http-link.ts';
import { Holdfast, type HoldfastOptions, type Lock } from '../../src/client/index.ts';
import { MEASURE_MS, START_OVER_MS } from '../../src/client/limits.ts';
import { Machine } from './model-machine.ts';
import { ModelServer } from './model-server.ts';
import { ModelService } from './model-service.ts';
import { settled, World } from './model-world.ts';
import { TRANSPORTS } from './simulation/program.ts';

const [OWN, OTHER] = ['a'.repeat(16), 'b'.repeat(16)];
const SEEDS = [1, 2, 3, 4, 5];

class Scene {
  readonly world: World;
  readonly services: Readonly<Record<string, ModelService>>;
  readonly machine: Machine;
  readonly holdfast: Holdfast;
  private readonly byHost = new Map<string, ModelServer>();

  /** @param clusters the cluster behind each address */
  constructor(clusters: readonly string[], options: Partial<HoldfastOptions>, seed = 1) {
    this.world = new World(seed);
    this.services = { [OWN]: new ModelService(this.world), [OTHER]: new ModelService(this.world) };
    for (const [i, cluster] of clusters.entries()) this.install(i, cluster);
    this.machine = new Machine(this.world, this.byHost);
    this.machine.lossRate = 0;
    const url = [...this.byHost.keys()].map((host) => `http://${host}`);
    this.holdfast = new Holdfast({ url, ...options }, this.machine.host());
  }

  get servers(): ModelServer[] {
    return [...this.byHost.values()];
  }

  /** Puts a new process behind an address. */
  install(index: number, cluster: string, storage = 'etcd'): ModelServer {
    const server = Object.assign(new ModelServer(this.services[cluster]), { cluster, storage });
    this.byHost.get(`s${index}`)?.kill();
    this.byHost.set(`s${index}`, server);
    return server;
  }

  pass(ms: number): Promise<void> {
    return this.world.until(this.world.now + ms);
  }

  acquire(name: string, ttlMs: number): Promise<Lock> {
    return settled(this.world, this.holdfast.acquire(name, { ttlMs }));
  }

  async listedCluster(): Promise<string> {
    return (await settled(this.world, this.holdfast.list())).locks[0].name;
  }
}

describe.each(Object.entries(TRANSPORTS))('over %s', (_, transport) => {
  test('an address of another cluster is skipped, with one warning', async () => {
    const scene = new Scene([OWN, OWN], { transport });
    const lock = await scene.acquire('a', 60_000);
    const other = scene.install(0, OTHER);
    scene.servers[1].kill();
    await scene.pass(START_OVER_MS - 5_000);
    scene.install(1, OWN);
    await scene.pass(3 * START_OVER_MS);
    expect([lock.signal.aborted, other.requests, await scene.listedCluster()]).toEqual([false, 0, OWN]);
    expect(scene.machine.warnings).toEqual([
      `http://s0 leads to cluster ${OTHER}, not to cluster ${OWN}. The client skips this address.`,
    ]);
  });

  test.each(SEEDS)(
    'a new client joins the cluster of most addresses, or of the first (seed %i)',
    async (seed) => {
      for (const clusters of [
        [OTHER, OWN, OWN],
        [OWN, OTHER],
      ]) {
        const scene = new Scene(clusters, { transport }, seed);
        expect(await scene.listedCluster()).toBe(OWN);
        expect((await scene.acquire('a', 30_000)).lockToken).toBe(scene.services[OWN].holderOf('a'));
      }
    },
  );

  test('a client whose server was wiped loses its locks and starts over, but not at once', async () => {
    const scene = new Scene([OWN], { transport });
    await settled(scene.world, (await scene.acquire('a', 30_000)).release());
    const lock = await settled(scene.world, scene.holdfast.acquire('a', { ttlMs: 600_000, maxHoldMs: 0 }));
    const watch = scene.holdfast.watch('a');
    await settled(scene.world, watch.next());
    const wiped = scene.install(0, OTHER);
    await scene.pass(START_OVER_MS);
    expect([lock.signal.aborted, wiped.requests]).toEqual([false, 0]);
    await scene.pass(10_000);
    expect(lock.signal.reason).toMatchObject({ reason: 'not_held' });
    expect(scene.machine.warnings.at(-1)).toContain('starts over');
    expect((await settled(scene.world, watch.next())).value).toMatchObject({ held: false });
    await scene.acquire('a', 30_000);
  });

  test('a client that only lists starts over too, but its idle time does not count', async () => {
    const scene = new Scene([OWN], { transport, timeoutMs: 0.4 * START_OVER_MS });
    scene.install(0, OWN, 'embedded');
    await scene.listedCluster();
    scene.install(0, OTHER, 'embedded');
    for (let i = 0; i < 2; i++) {
      await expect(scene.listedCluster()).rejects.toThrow(`leads to cluster ${OTHER}`);
      await scene.pass(10 * START_OVER_MS);
    }
    expect(await scene.listedCluster()).toBe(OTHER);
  });

  test.each([
    ['etcd', 'embedded', false],
    ['etcd', 'etcd', true],
    ['embedded', 'etcd', true],
  ])('from storage %s to %s, a client starts over: %s', async (from, to, startsOver) => {
    const scene = new Scene([OWN], { transport });
    scene.install(0, OWN, from);
    await scene.acquire('a', 600_000);
    void scene.holdfast.acquire('a', { waitMs: Infinity });
    const other = scene.install(0, OTHER, to);
    await scene.pass(4 * START_OVER_MS);
    expect(other.requests > 0).toBe(startsOver);
  });

  test('a cluster on etcd wins a tie, and is the one to start over with', async () => {
    const scene = new Scene([OTHER, OWN], { transport, timeoutMs: 2 * START_OVER_MS });
    const stray = scene.install(0, OTHER, 'embedded');
    scene.install(1, OWN, 'etcd');
    await scene.acquire('a', 30_000);
    scene.install(1, OWN, 'etcd').cluster = 'c'.repeat(16);
    await scene.acquire('b', 30_000);
    expect(stray.requests).toBe(0);
  });

  test.each(SEEDS)('a call gets past two processes that hold it (seed %i)', async (seed) => {
    const scene = new Scene([OWN, OWN, OWN], { transport }, seed);
    await settled(scene.world, scene.holdfast.get('a'));
    const healthy = scene.servers.find(({ requests }) => requests === 0);
    for (const server of scene.servers) if (server !== healthy) server.fault = 'holds';
    await settled(scene.world, scene.holdfast.acquire('a'), 5_500);
  });

  test('a queued wait is no reason to leave a server', async () => {
    const scene = new Scene([OWN, OWN], { transport });
    await scene.acquire('a', 600_000);
    void scene.holdfast.acquire('a', { waitMs: Infinity });
    await scene.pass(50_000);
    expect(scene.servers.map(({ requests }) => requests).sort()).toEqual([0, 2]);
  });

  test('a client moves ever more rarely while all processes hold its call', async () => {
    const scene = new Scene([OWN], { transport, timeoutMs: 600_000 });
    scene.servers[0].fault = 'holds';
    void scene.holdfast.get('a');
    await scene.pass(10_000);
    expect(scene.servers[0].requests).toBe(3);
  });

  test.each(SEEDS)('a process that rejects a renewal is left even late (seed %i)', async (seed) => {
    const scene = new Scene([OWN, OWN], { transport }, seed);
    const lock = await scene.acquire('a', 10_000);
    for (const server of scene.servers) server.fault = 'moving';
    await scene.pass(7_000);
    const last = scene.servers.map(({ requests }) => requests);
    while (scene.servers.every(({ requests }, i) => requests === last[i])) await scene.pass(10);
    scene.servers.find(({ requests }, i) => requests === last[i])!.fault = undefined;
    await scene.pass(5_000);
    expect(lock.signal.aborted).toBe(false);
  });

  test('a process that is not ready keeps the client from starting over', async () => {
    const scene = new Scene([OWN, OWN], { transport });
    const lock = await scene.acquire('a', 150_000);
    scene.install(0, OTHER);
    scene.install(1, OWN).proxyResponse = { status: 503, text: '{"ready":false}' };
    await scene.pass(4 * START_OVER_MS);
    expect(lock.signal.aborted).toBe(false);
  });

  test('a pinned client never uses another cluster', async () => {
    const scene = new Scene([OTHER], { transport, clusterId: OWN, timeoutMs: 45_000 });
    await expect(scene.acquire('a', 30_000)).rejects.toThrow(
      `leads to cluster ${OTHER}, not to cluster ${OWN}`,
    );
    expect(scene.servers[0].requests).toBe(0);
  });

  test.each(SEEDS)(
    'a stray server is not taken while another address is slow or down (seed %i)',
    async (seed) => {
      const scene = new Scene([OTHER, OWN], { transport }, seed);
      const stray = scene.install(0, OTHER, 'embedded');
      scene.servers[1].kill();
      const problem = /stray server.*clusterId/;
      await expect(scene.acquire('a', 30_000)).rejects.toThrow(problem);
      await expect(scene.listedCluster()).rejects.toThrow();
      const acquiring = scene.holdfast.acquire('a', { waitMs: Infinity });
      await scene.pass(2 * START_OVER_MS);
      expect(scene.machine.warnings.join()).toMatch(problem);
      scene.install(1, OWN);
      expect((await settled(scene.world, acquiring)).lockToken).toBe(scene.services[OWN].holderOf('a'));
      expect(stray.requests).toBe(0);
    },
  );

  test('an embedded cluster is taken, also as a successor, once all addresses lead to it', async () => {
    const scene = new Scene([OWN, OWN], { transport });
    for (const i of [0, 1]) scene.install(i, OWN, 'embedded');
    const lock = await scene.acquire('a', 600_000);
    void scene.holdfast.acquire('a', { waitMs: Infinity });
    scene.servers[0].kill();
    const stray = scene.install(1, OTHER, 'embedded');
    await scene.pass(4 * START_OVER_MS);
    expect([lock.signal.aborted, stray.requests]).toEqual([false, 0]);
    scene.install(0, OTHER, 'embedded');
    await scene.pass(2 * START_OVER_MS);
    expect(scene.services[OTHER].holderOf('a')).toBeDefined();
  });

  test('a cluster on etcd is taken at once, even if an address is silent', async () => {
    const scene = new Scene([OWN, OWN], { transport });
    scene.servers[0].accept = () => ({ received() {}, closed() {} });
    scene.servers[0].serve = () => () => {};
    await settled(scene.world, scene.holdfast.acquire('a'), 300);
  });

  test.each([undefined, OWN])(
    'a client leaves a server that a restore has replaced, for ever (pin %s)',
    async (clusterId) => {
      const scene = new Scene([OWN, OWN], { transport, clusterId });
      for (const i of [0, 1]) scene.install(i, OWN, 'embedded');
      await settled(scene.world, scene.holdfast.get('a'));
      scene.servers[0].kill();
      scene.install(1, OWN, 'embedded').restore = 1;
      await scene.acquire('a', 600_000);
      const old = scene.install(0, OWN, 'embedded');
      scene.servers[1].kill();
      void scene.holdfast.acquire('b', { waitMs: Infinity });
      await scene.pass(4 * START_OVER_MS);
      expect(old.requests).toBe(0);
      expect(scene.machine.warnings.join()).toContain('http://s0 leads to an older copy');
    },
  );

  test('a client that finds a restored server leaves the one in use', async () => {
    const scene = new Scene([OWN, OWN], { transport, clusterId: OWN });
    scene.servers[1].kill();
    await scene.acquire('a', 600_000);
    const restored = Object.assign(scene.install(1, OWN), { restore: 1 });
    await scene.pass(2 * MEASURE_MS);
    expect(restored.requests).toBeGreaterThan(0);
  });

  describe.each(['holds', 'moving', 'overloaded', 'internal'] as const)('a process that %s', (fault) => {
    test.each([3_000, 30_000])('costs no lock with a TTL of %i ms', async (ttlMs) => {
      for (const seed of SEEDS) {
        const scene = new Scene([OWN, OWN, OWN], { transport }, seed);
        const session = await settled(scene.world, scene.holdfast.session({ ttlMs }));
        const held = [session, await scene.acquire('a', ttlMs)];
        scene.servers.find(({ requests }) => requests > 0)!.fault = fault;
        await scene.pass(2 * ttlMs);
        expect(held.map(({ signal }) => signal.aborted)).toEqual([false, false]);
      }
    });
  });

  test.each(SEEDS)('a lock outlasts two processes that hold renewals (seed %i)', async (seed) => {
    const scene = new Scene([OWN, OWN, OWN], { transport }, seed);
    const lock = await scene.acquire('a', 30_000);
    const healthy = scene.servers.find(({ requests }) => requests === 0);
    for (const server of scene.servers) if (server !== healthy) server.fault = 'holds';
    await scene.pass(45_000);
    expect(lock.signal.aborted).toBe(false);
  });
});

test('over HTTP, the grant of a replaced server behind the same balancer is not used', async () => {
  const scene = new Scene([OWN], { transport: http });
  scene.servers[0].restore = 1;
  await scene.acquire('a', 600_000);
  scene.servers[0].restore = 0;
  await expect(scene.acquire('b', 30_000)).rejects.toThrow('older copy');
});

test.each([['A'.repeat(16)], [''], [5]])('the clusterId %j is rejected', (clusterId) => {
  expect(() => new Holdfast({ url: 'http://a', clusterId: clusterId as string })).toThrow(
    '16 lower-case hex digits',
  );
});
