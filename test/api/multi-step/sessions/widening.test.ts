/** Bursts of first acquires, while widenings are slow or many. */
import { beforeEach, expect, it } from 'vitest';
import {
  PASSES_WHILE_SLOW,
  RUNNING_MAX,
  UNAWAITED_MAX,
} from '../../../../src/api/multi-step/sessions/widening.ts';
import { LIMITS } from '../../../../src/platform/limits.ts';
import { Kind } from '../../../../src/platform/op.ts';
import { freshToken, type SentRequest } from '../coordinator-rig.ts';
import { a, begin, clock, expectQuiet, gate, S, slotOf, TTL_MS } from '../session-rig.ts';

const NARROW = LIMITS.narrowSessionSlotsMax;

beforeEach(() => begin(256));

/** Opens sessions, and acquires locks in different slots in each. */
async function burst(sessions: number, locks: number): Promise<SentRequest[]> {
  const ids = Array.from({ length: sessions }, (_, i) => `${S}-${i}`);
  for (const id of ids) a.session(Kind.sessionOpen, id, TTL_MS);
  await clock.run(10);
  return ids.flatMap((id) => {
    const names = new Map<number, string>();
    for (let i = 0; names.size < locks; i++) names.set(slotOf(`${id}/${i}`), `${id}/${i}`);
    return [...names.values()].map((name) => a.acquire(name, freshToken(), id));
  });
}

const granted = (all: SentRequest[]): number =>
  all.filter(({ results }) => results[0]?.status === 201).length;

function stallWidenings(): void {
  gate.fate = ({ kind }) =>
    kind === Kind.sessionGet ? { delayMs: 1, loseResponse: 'silent' } : { delayMs: 1 };
}

it('lets a few acquires pass a slow widening, and all pass one that is stuck', async () => {
  stallWidenings();
  const all = await burst(1, 200);
  await clock.run(0.4 * gate.requestTimeoutMs);
  expect(granted(all)).toBe(NARROW + PASSES_WHILE_SLOW);
  expect(a.connections.open).toBeGreaterThan(200 - granted(all));
  all[199].handle!.cancel();
  await clock.run(0.2 * gate.requestTimeoutMs);
  expect(granted(all)).toBe(199);
  expect(gate.claims).toHaveLength(199);
  await clock.run(2 * gate.requestTimeoutMs);
  expectQuiet(a);
});

it('serves small sessions without waiting for their turn to be widened', async () => {
  stallWidenings();
  const all = await burst(20, NARROW + 4);
  await clock.run(50);
  expect(gate.done[Kind.sessionGet]).toBe(UNAWAITED_MAX);
  expect(granted(all)).toBe(all.length - 4 * UNAWAITED_MAX);
});

it('runs a bounded number at once, and serves the other sessions even if those are stuck', async () => {
  stallWidenings();
  const all = await burst(RUNNING_MAX + 4, 40);
  await clock.run(0.6 * gate.requestTimeoutMs);
  expect(gate.done[Kind.sessionGet]).toBe(RUNNING_MAX);
  expect(granted(all)).toBe(all.length);
});

it.each([NARROW + 4, 40])('widens all sessions of %i locks in turn', async (locks) => {
  const all = await burst(RUNNING_MAX + 4, locks);
  await clock.run(200);
  expect(granted(all)).toBe(all.length);
  expect(gate.sessions.filter((session) => session.slots().size < gate.slots)).toEqual([]);
  expectQuiet(a);
});
