/**
 * Programs use the client for hours of virtual time while random faults hit their
 * machines, the network, a proxy and the service. A failure names its seed:
 *
 *   HOLDFAST_SEED=7 HOLDFAST_SEEDS=1 npx vitest run test/client/simulation
 */
import { expect, test } from 'vitest';
import type { OpenTransport } from '../../../src/client/index.ts';
import { NAMES, Program, TRANSPORTS } from './program.ts';
import { RUN_MS, Scene } from './scene.ts';

const FIRST_SEED = Number(process.env['HOLDFAST_SEED'] ?? 1);
const SEEDS = Number(process.env['HOLDFAST_SEEDS'] ?? 4);
const MINUTE_MS = 60_000;
/** Longer than any fault, and than any TTL or wait that it leaves behind at the service. */
const SETTLE_MS = 10 * MINUTE_MS;
const PROGRAMS = 2;

/** Each of these must occur, or the faults did not exercise what they are meant to. */
const EVENTS = [
  'grant',
  'loss',
  'abort',
  'session',
  'watch',
  'continued wait',
  'late renewal',
  'exit',
  'proxy',
  'unavailable',
];

async function simulate(seed: number, transport: OpenTransport): Promise<Scene> {
  const scene = new Scene(seed);
  const { world, failures } = scene;
  const fail = (error: unknown): void => void failures.push(error);
  let running = PROGRAMS;
  const runPrograms = async (): Promise<void> => {
    while (world.now < RUN_MS) {
      const lifeMs = world.between(0, world.pick([30, 5_000, MINUTE_MS, RUN_MS]));
      await new Program(scene, transport).run(Math.min(lifeMs, RUN_MS - world.now));
    }
    running--;
  };
  for (let i = 0; i < PROGRAMS; i++) runPrograms().catch(fail);
  const gapMsMax = world.pick([MINUTE_MS, 3 * MINUTE_MS]);
  for (let at = 0; at < RUN_MS; at += world.between(0, gapMsMax)) world.after(at, () => scene.fault());
  process.on('unhandledRejection', fail);
  await world.until(RUN_MS + SETTLE_MS).catch(fail);
  process.off('unhandledRejection', fail);
  scene.check(running === 0, 'a call has not settled');
  for (const name of NAMES) scene.check(!scene.service.holderOf(name), `${name} is still held`);
  return scene;
}

test.each(['websocket', 'http'] as const)(
  `over %s the client keeps its promises for ${(SEEDS * RUN_MS) / (60 * MINUTE_MS)} hours of faults`,
  async (transport) => {
    const events = new Set<string>();
    for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed++) {
      const { failures, counts } = await simulate(seed, TRANSPORTS[transport]);
      expect.soft(failures.slice(0, 3), `seed ${seed}`).toEqual([]);
      for (const event of counts.keys()) events.add(event);
    }
    if (SEEDS >= 4) expect([...events]).toEqual(expect.arrayContaining(EVENTS));
  },
  SEEDS * 120_000,
);
