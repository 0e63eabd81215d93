/**
 * Injects random faults into a model of machines, network and service, and checks that a lock that a
 * client believes it holds is never granted to another. A failure prints its seed.
 */
import { expect, test } from 'vitest';
import { Holdfast, HoldfastError, type Lock } from '../../src/client/index.ts';
import { ModelServer } from './model-server.ts';
import { routedHost, RoutedServer } from './routing/routed-server.ts';
import { ModelService } from './model-service.ts';
import { Machine } from './model-machine.ts';
import { settled, World } from './model-world.ts';

const FAULTS = 10;
const CLIENTS = 3;
const NAMES = ['one', 'two'];
const FAULTY_MS = 30_000;
const URLS = ['http://a', 'http://b'];

type Routing = 'direct' | undefined;

class Scene {
  readonly world: World;
  readonly service: ModelService;
  readonly servers: ModelServer[];
  readonly machines: Machine[] = [];
  /** What holders believe, by lock token. */
  readonly held = new Map<string, { lock: Lock; machine: Machine; hasAborted: boolean }>();
  readonly log: string[] = [];
  grants = 0;
  losses = 0;
  isOver = false;
  private readonly routing: Routing;

  constructor(seed: number, routing: Routing) {
    this.routing = routing;
    this.world = new World(seed);
    this.service = new ModelService(this.world);
    this.servers = URLS.map(() => new (routing ? RoutedServer : ModelServer)(this.service));
    this.service.onFreed = (token) => this.freed(token);
    if (routing) this.shuffleSlots();
  }

  /** Each slot gets any number of owners, twice per second. */
  private shuffleSlots(): void {
    for (const server of this.servers) (server as RoutedServer).own(() => this.world.random() < 0.5);
    if (!this.isOver) this.world.after(500, () => this.shuffleSlots());
  }

  say(what: string): void {
    this.log.push(`${this.world.now.toFixed(1)} ${what}`);
  }

  /** Called at the moment when another client could acquire the lock. */
  private freed(token: string): void {
    const belief = this.held.get(token);
    if (belief === undefined) return;
    this.losses++;
    this.say(`freed ${token}`);
    // A stalled process cannot be notified; it must detect the loss when it next checks.
    if (belief.machine.isRunning && !belief.hasAborted) throw new Error('the signal had not aborted');
    if (belief.lock.remainingMs() > 0) throw new Error(`still believed for ${belief.lock.remainingMs()} ms`);
  }

  connect(): Holdfast {
    const machine = new Machine(
      this.world,
      new Map(this.servers.map((server, i) => [new URL(URLS[i]).host, server])),
    );
    this.machines.push(machine);
    const { routing } = this;
    return new Holdfast(
      { url: URLS, timeoutMs: 3_000, routing },
      routing ? routedHost(machine) : machine.host(),
    );
  }

  /** Acquires locks, holds each for a while or until it is lost, and releases them. */
  async work(holdfast: Holdfast, machine: Machine): Promise<void> {
    const { world } = this;
    while (!this.isOver) {
      const ttlMs = Math.round(world.between(1_000, 3_000));
      const waitMs = world.pick([0, 0, 2_000, 10_000]);
      const maxHoldMs = world.pick([0, 1_000, Infinity, Infinity]);
      try {
        const lock = await holdfast.acquire(world.pick(NAMES), { ttlMs, waitMs, maxHoldMs });
        if (lock.remainingMs() <= 0 && machine.isRunning) throw new Error('it was over when it came');
        this.grants++;
        await this.hold(lock, machine);
      } catch (error) {
        if (!(error instanceof HoldfastError) || error.code === 'bad_request') throw error;
        this.say(error.code);
      }
      await this.world.pause(world.between(0, 300));
    }
  }

  private async hold(lock: Lock, machine: Machine): Promise<void> {
    const belief = { lock, machine, hasAborted: false };
    this.held.set(lock.lockToken, belief);
    const lost = new Promise<void>((resolve) =>
      lock.signal.addEventListener('abort', () => {
        belief.hasAborted = true;
        resolve();
      }),
    );
    await Promise.race([lost, this.world.pause(this.world.between(0, 5_000))]);
    this.held.delete(lock.lockToken);
    await lock.release();
  }

  fault(): void {
    const { world } = this;
    const machine = world.pick(this.machines);
    const ms = world.between(100, 6_000);
    const server = world.pick(this.servers);
    const faults = {
      'blocks a client': () => machine.block(ms),
      'puts a machine to sleep': () => machine.sleep(ms),
      'cuts a machine off silently': () => machine.cut(ms),
      'breaks connections': () => machine.reset(),
      'kills a server': () => {
        server.kill();
        world.after(ms, () => (server.isUp = true));
      },
    };
    const name = world.pick(Object.keys(faults) as (keyof typeof faults)[]);
    this.say(`${name} for ${Math.round(ms)} ms`);
    faults[name]();
  }
}

async function run(seed: number, routing: Routing): Promise<Scene> {
  const scene = new Scene(seed, routing);
  const { world } = scene;
  const clients = Array.from({ length: CLIENTS }, () => scene.connect());
  const failures: unknown[] = [];
  const workers = clients.map((client, i) =>
    scene.work(client, scene.machines[i]).catch((error: unknown) => failures.push(error)),
  );
  for (let i = 0; i < FAULTS; i++) world.after(world.between(0, FAULTY_MS), () => scene.fault());
  await world.until(FAULTY_MS + 6_000);
  scene.isOver = true;
  await settled(world, Promise.all(workers));
  expect(failures).toEqual([]);
  // All clients have recovered, and nothing was left behind.
  for (const client of clients) {
    for (const name of NAMES) {
      const lock = await settled(world, client.acquire(name, { waitMs: 5_000 }));
      await settled(world, lock.release());
    }
  }
  expect(NAMES.map((name) => scene.service.holderOf(name))).toEqual([undefined, undefined]);
  return scene;
}

export function testRandomFaults(firstSeed: number, lastSeed: number): void {
  const seeds = lastSeed - firstSeed + 1;
  test.each([undefined, 'direct'] as const)(
    `in ${seeds * FAULTS} random faults no client trusts a lock longer than the service holds it, and all recover (routing: %s)`,
    async (routing) => {
      let grants = 0;
      let losses = 0;
      for (let seed = firstSeed; seed <= lastSeed; seed++) {
        try {
          const scene = await run(seed, routing);
          grants += scene.grants;
          losses += scene.losses;
        } catch (error) {
          throw new Error(`seed ${seed}: ${(error as Error).message}`, { cause: error });
        }
      }
      // Otherwise the faults did not exercise what they are meant to.
      expect(grants).toBeGreaterThan(10 * seeds);
      expect(losses).toBeGreaterThan(seeds / 4);
    },
  );
}
