/** A client with direct routing and three servers, on a virtual clock. */
import { describe, expect, test } from 'vitest';
import { Holdfast, type HoldfastOptions } from '../../../src/client/index.ts';
import { LINGER_AGAIN_MS } from '../../../src/client/limits.ts';
import { SlotLocator } from '../../../src/cluster/routing/slot-locator.ts';
import { Machine } from '../model-machine.ts';
import { ModelServer } from '../model-server.ts';
import { ModelService } from '../model-service.ts';
import { settled, World } from '../model-world.ts';
import { routedHost, RoutedServer, SLOTS } from './routed-server.ts';

const HOSTS = ['a', 'b', 'c'];
const OPTIONS: HoldfastOptions = {
  url: HOSTS.map((host) => `http://${host}`),
  routing: 'direct',
  ttlMs: 10_000,
};
const NAMES = Array.from({ length: 12 }, (_, i) => `lock-${i}`);

class Scene {
  readonly world: World;
  readonly servers: RoutedServer[];
  readonly machine: Machine;
  readonly holdfast: Holdfast;
  private shift = 0;

  constructor(seed: number) {
    this.world = new World(seed);
    const service = new ModelService(this.world);
    this.servers = HOSTS.map(() => Object.assign(new RoutedServer(service), { cluster: '1'.repeat(16) }));
    this.machine = new Machine(this.world, new Map(HOSTS.map((host, i) => [host, this.servers[i]])));
    this.machine.lossRate = 0;
    this.holdfast = new Holdfast(OPTIONS, routedHost(this.machine));
    this.moveAllSlots();
  }

  moveAllSlots(): void {
    this.shift++;
    this.servers.forEach((server, i) => server.own((slot) => (slot + this.shift) % HOSTS.length === i));
  }

  ownerOf(name: string): number {
    const slot = new SlotLocator(SLOTS, this.servers[0].hashKey).slotOfKey(
      Buffer.from(name),
      0,
      name.length,
      0,
    );
    return (slot + this.shift) % HOSTS.length;
  }

  async stayBusy(ms: number): Promise<void> {
    for (const end = this.world.now + ms; this.world.now < end; await this.world.until(this.world.now + 500))
      await settled(
        this.world,
        this.holdfast.get('busy').catch(() => {}),
      );
  }

  async serversOf(call: () => Promise<unknown>): Promise<number[]> {
    const before = this.servers.map(({ requests }) => requests);
    await settled(this.world, call());
    return this.servers.flatMap(({ requests }, i) => (requests > before[i] ? [i] : []));
  }

  async expectDirect(): Promise<void> {
    for (const name of NAMES)
      expect(await this.serversOf(() => this.holdfast.using(name, {}, () => {})), name).toEqual([
        this.ownerOf(name),
      ]);
  }
}

describe.each([1, 2])('with seed %d', (seed) => {
  async function start(): Promise<Scene> {
    const scene = new Scene(seed);
    await scene.stayBusy(3_000);
    return scene;
  }

  test('requests follow the slots, and an idle or closed client leaves nothing open', async () => {
    const scene = await start();
    const { world, machine, holdfast } = scene;
    await scene.expectDirect();
    scene.moveAllSlots();
    await world.until(world.now + 1_000);
    expect([machine.lines.size, machine.wouldExit]).toEqual([3, true]);
    await scene.expectDirect();
    await world.until(world.now + 60_000);
    expect(machine.openHandles).toBe(0);
    await scene.stayBusy(3_000);
    await scene.expectDirect();
    await settled(world, holdfast.close());
    expect([machine.openHandles, machine.warnings]).toEqual([0, []]);
  });

  test('a connection that was idle when the service went away does not keep the process alive', async () => {
    const { world, machine, servers, holdfast } = await start();
    await world.until(world.now + 2_500);
    await settled(world, holdfast.get('job'));
    await world.until(world.now + 800);
    const lock = await settled(world, holdfast.acquire('job'));
    for (const server of servers) server.kill();
    await expect(settled(world, lock.release())).rejects.toMatchObject({ code: 'unavailable' });
    const endedAt = world.now;
    while (!machine.wouldExit && world.now < endedAt + 60_000) await world.until(world.now + 50);
    expect(world.now - endedAt).toBeLessThanOrEqual(LINGER_AGAIN_MS);
  });

  test('a busy client without held locks completes slow connects', async () => {
    const scene = new Scene(seed);
    await settled(scene.world, scene.holdfast.watch('busy').next());
    scene.machine.connectMs = 4_000;
    await scene.stayBusy(15_000);
    await scene.expectDirect();
  });

  test('a name keeps its connection while it is in use, also from before the first routes', async () => {
    const scene = new Scene(seed);
    const { holdfast } = scene;
    let acquiring = holdfast.acquire(NAMES[0], { ttlMs: 600_000 });
    const first = await scene.serversOf(() => acquiring);
    for (let i = 0; i < HOSTS.length; i++) {
      scene.moveAllSlots();
      await scene.stayBusy(3_000);
      const lock = await acquiring;
      expect(await scene.serversOf(() => lock.renew())).toEqual(first);
      void lock.release();
      acquiring = holdfast.acquire(NAMES[0], { ttlMs: 600_000 });
      expect(await scene.serversOf(() => acquiring)).toEqual(first);
    }
    expect(await scene.serversOf(async () => (await acquiring).release())).toEqual(first);
    await scene.expectDirect();
  });

  test.each(['killed', 'holds', 'moving'] as const)(
    'a server (%s) costs no lock, and is used again',
    async (fault) => {
      const scene = await start();
      const group = await settled(scene.world, scene.holdfast.acquireAll(NAMES));
      for (const server of scene.servers) {
        if (fault === 'killed') server.kill();
        else server.fault = fault;
        await scene.stayBusy(30_000);
        Object.assign(server, { isUp: true, fault: undefined });
        await scene.stayBusy(fault === 'killed' ? 5_000 : 65_000);
      }
      await settled(scene.world, group.release());
      await scene.expectDirect();
    },
  );

  test('a late response to a ping is no reason to leave a server', async () => {
    const scene = await start();
    const { world, machine, servers } = scene;
    let connections = 0;
    for (const server of servers) server.accepts = () => ++connections > 0;
    for (let i = 0; i < 8; i++) {
      machine.jam = { endsAt: world.now + 600, deliversAt: world.now + 900 };
      await scene.stayBusy(1_000);
    }
    expect(connections).toBe(0);
  });

  test('a server of another cluster gets no request, until all connections start over', async () => {
    const scene = await start();
    const replace = (server: RoutedServer): void =>
      Object.assign(server, {
        cluster: '2'.repeat(16),
        hashKey: { k0: 3, k1: 4 },
        requests: 0,
      }).breakConnections();
    replace(scene.servers[0]);
    await scene.stayBusy(45_000);
    const group = await settled(scene.world, scene.holdfast.acquireAll(NAMES, { ttlMs: 600_000 }));
    expect(scene.servers[0].requests).toBe(0);
    scene.servers.forEach(replace);
    await scene.stayBusy(60_000);
    expect(group.signal.reason).toMatchObject({ reason: 'not_held' });
    await settled(
      scene.world,
      group.release().catch(() => {}),
    );
    await scene.stayBusy(1_000);
    await scene.expectDirect();
  });
});

test.each([OPTIONS.url, 'http://a'])(
  'without routes from %s, it has one connection and warns once',
  async (url) => {
    const world = new World(1);
    const server = new ModelServer(new ModelService(world));
    const machine = new Machine(world, new Map(HOSTS.map((host) => [host, server])));
    const holdfast = new Holdfast({ ...OPTIONS, url }, machine.host());
    for (const name of NAMES) {
      server.breakConnections();
      await settled(world, holdfast.acquire(name));
    }
    expect([machine.lines.size, machine.warnings]).toEqual([
      1,
      [expect.stringMatching(/Direct routing needs/)],
    ]);
  },
);

test('another value is rejected', () => {
  expect(() => new Holdfast({ ...OPTIONS, routing: 'fast' as 'direct' })).toThrow(/routing must be "direct"/);
});
