/**
 * While slots move between workers and processes, a client's requests on one lock take effect in order,
 * and each gets exactly one response.
 */
import { setImmediate as turn } from 'node:timers/promises';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { SLOTS } from './model-process.ts';
import { World } from './model-world.ts';

const PROCESSES = 3;

/** Seeded, reproducible random choices. */
class Choices {
  private state: number;

  constructor(seed: number) {
    this.state = seed | 1;
  }

  /** xorshift32. */
  below(count: number): number {
    this.state ^= this.state << 13;
    this.state ^= this.state >>> 17;
    this.state ^= this.state << 5;
    return (this.state >>> 0) % count;
  }

  of<T>(list: readonly T[]): T {
    return list[this.below(list.length)];
  }
}

async function step(world: World, choices: Choices): Promise<void> {
  const process = choices.of(world.processes);
  const worker = choices.of(process.workers);
  const slot = choices.below(SLOTS);
  const action = choices.below(100);
  if (action < 22) return process.ask(slot);
  if (action < 32) return void (await turn());
  if (action < 44) return worker.takeBatch();
  if (action < 52) return worker.decide();
  if (action < 64) return process.hear(worker.worker);
  if (action < 68) return process.look();
  if (action < 76) return choices.of([...process.links.values()])?.arrive();
  if (action < 84) return choices.of([...process.links.values()])?.responseArrives();
  if (action < 88) return world.handOver(slot, worker);
  if (action < 93) return world.take(slot);
  if (action < 94) return world.takeOver(slot, worker);
  if (action < 95) return world.endTerm(worker);
  if (action < 97) return world.connect(process, choices.of(world.processes));
  if (action < 98) return world.disconnect(process, choices.of(world.processes));
  if (action < 99) return world.clock.advance(choices.below(50));
  world.clock.advance(choices.below(600));
  process.sweep();
}

/**
 * Connects all links, gives every slot an owner and delivers all messages. A request without a response
 * after that never gets one.
 */
async function settle(world: World): Promise<void> {
  for (const process of world.processes) {
    for (const other of world.processes) world.connect(process, other);
  }
  for (let round = 0; round < 60; round++) {
    for (const [slot] of world.slots.entries()) {
      world.take(slot);
      world.takeOver(slot, world.workers[slot]);
    }
    for (const process of world.processes) {
      while (process.watch.length > 0) process.look();
      for (const worker of process.workers) {
        while (worker.inbox.length > 0) worker.takeBatch();
        worker.decide();
        while (worker.outbox.length > 0) process.hear(worker.worker);
      }
    }
    for (const link of world.allLinks) while (link.wire.length > 0) link.arrive();
    for (const link of world.allLinks) while (link.back.length > 0) link.responseArrives();
    await turn();
    world.clock.advance(5);
  }
}

function check(world: World): void {
  const effectsOf = new Map<number, number>();
  for (const id of world.effects) effectsOf.set(id, (effectsOf.get(id) ?? 0) + 1);
  for (const { id, responses } of world.asked) {
    expect(responses.length, `request ${id}: ${responses.join(' ')}`).toBe(1);
    const effects = effectsOf.get(id) ?? 0;
    if (responses[0] === 'ok') expect(effects).toBe(1);
    else if (responses[0] === 'unknown') expect(effects).toBeLessThanOrEqual(1);
    else expect(effects, `request ${id}: ${responses[0]}`).toBe(0);
  }
  const asked = new Map(world.asked.map((one) => [one.id, one]));
  const last = new Map<string, number>();
  for (const id of world.effects) {
    const { process, slot, responses } = asked.get(id)!;
    // An op that was abandoned with its link may take effect at any time.
    if (responses[0] !== 'ok') continue;
    const line = `p${process}, slot ${slot}`;
    expect(id, `${line}: after ${last.get(line)} came ${id}`).toBeGreaterThan(last.get(line) ?? 0);
    last.set(line, id);
  }
  for (const { routing } of world.processes) expect([...routing.wanted()]).toEqual([]);
}

/** A world in which every slot has an owner and all processes are connected. */
async function begin(): Promise<World> {
  const world = new World(PROCESSES);
  for (let slot = 0; slot < SLOTS; slot++) world.takeOver(slot, world.workers[slot]);
  await settle(world);
  return world;
}

test('requests on one lock take effect in order, and each gets exactly one response', async () => {
  const outcomes = new Map<string, number>();
  await fc.assert(
    fc.property(fc.integer(), fc.integer({ min: 1, max: 1_200 }), async (seed, steps) => {
      const world = await begin();
      const choices = new Choices(seed);
      for (let i = 0; i < steps; i++) await step(world, choices);
      await settle(world);
      check(world);
      for (const { responses } of world.asked)
        outcomes.set(responses[0], (outcomes.get(responses[0]) ?? 0) + 1);
    }),
    { numRuns: Number(process.env['ORDER_RUNS'] ?? 150) },
  );
  // Otherwise the test would prove little.
  for (const outcome of ['ok', 'moving', 'unknown']) expect(outcomes.get(outcome)).toBeGreaterThan(0);
});
