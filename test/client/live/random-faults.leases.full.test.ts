/**
 * Programs contend for one lock while random faults hit its holder, the holder's network or the server.
 * All are real processes. Each reports on a shared clock when it believed that it held the lock, and
 * these intervals must never overlap.
 *
 * HOLDFAST_FAULTS and HOLDFAST_SEED choose how many faults, and which:
 *
 *   HOLDFAST_FAULTS=1000 HOLDFAST_SEED=7 npx vitest run test/client/live/random-faults.leases.full.test.ts
 */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { pause } from '../../../harness/servers/holdfast.ts';
import { Chance } from '../chance.ts';
import { Contender, overlapsOf } from './contenders.ts';
import { Relay } from './relay.ts';
import { useServer } from './server.ts';
import { until } from '../../../harness/patience.ts';

const FAULTS = Number(process.env['HOLDFAST_FAULTS'] ?? 5);
const SEED = Number(process.env['HOLDFAST_SEED'] ?? 1);
const PROGRAMS = 2;
const TTL_MS = 1_000;
/** Long enough that the next holder still has the lock when a disconnected holder's claim ends. */
const HOLD_MS = 2.2 * TTL_MS;
const WAIT = { timeout: 30_000, interval: 5 };
const MS_PER_FAULT_MAX = 120_000;

interface Program {
  readonly contender: Contender;
  readonly relay: Relay;
}

const live = useServer();
const chance = new Chance(SEED);
let programs: Program[] = [];

beforeAll(async () => {
  const relays = await Promise.all(Array.from({ length: PROGRAMS }, () => Relay.start(live.server.port)));
  programs = relays.map((relay, i) => ({
    relay,
    contender: new Contender(`program ${i}`, relay.url, 'contended', { ttlMs: TTL_MS, holdMs: HOLD_MS }),
  }));
});

afterAll(async () => {
  await Promise.all(programs.map(({ contender }) => contender.stop()));
  for (const { relay } of programs) relay.stop();
});

const faults: Record<string, (holder: Program, ms: number) => Promise<void>> = {
  'its event loop is blocked': async ({ contender }, ms) => contender.block(ms),
  'it is stopped': async ({ contender }, ms) => {
    contender.signal('SIGSTOP');
    await pause(ms);
    contender.signal('SIGCONT');
  },
  'its network is cut silently': async ({ relay }, ms) => {
    relay.isCut = true;
    await pause(ms);
    relay.isCut = false;
  },
  'its connections break': async ({ relay }) => relay.reset(),
  'the server is killed': async (_holder, ms) => {
    await live.server.kill();
    await pause(ms / 4);
    await live.startAgain();
  },
};

test(
  `in ${FAULTS} random faults (seed ${SEED}) no program believes to hold a lock that another one got`,
  async () => {
    const contenders = programs.map(({ contender }) => contender);
    const log: string[] = [];
    let kinds: string[] = [];
    for (let i = 0; i < FAULTS; i++) {
      const holder = await until(() => programs.find(({ contender }) => contender.isHolding) ?? false, WAIT);
      await pause(chance.between(0, TTL_MS / 2));
      // Each kind once, in random order, then all of them again.
      if (kinds.length === 0) kinds = Object.keys(faults);
      const what = chance.pick(kinds);
      kinds = kinds.filter((one) => one !== what);
      const ms = chance.between(TTL_MS / 2, 3 * TTL_MS);
      log.push(`${holder.contender.name}: ${what} for ${Math.round(ms)} ms`);
      await faults[what](holder, ms);
      expect(overlapsOf(contenders), log.join('\n')).toEqual([]);
    }
    const before = contenders.map(({ beliefs }) => beliefs.length);
    await until(() => contenders.every(({ beliefs }, i) => beliefs.length > before[i]), WAIT);
    expect(overlapsOf(contenders), log.join('\n')).toEqual([]);
    expect(contenders.every(({ isRunning }) => isRunning)).toBe(true);
    // Otherwise the faults did not exercise what they are meant to.
    const lost = contenders.flatMap(({ beliefs }) => beliefs).filter((one) => one.lost !== undefined);
    expect(lost.length).toBeGreaterThan(FAULTS / 10);
  },
  FAULTS * MS_PER_FAULT_MAX,
);
