/** One session in a process in front of a worker, for tests of sessions. `begin` resets everything. */
import { expect } from 'vitest';
import { Kind, type Op } from '../../../src/platform/op.ts';
import { freshToken, homeKey, lockKey, newGate, CoordinatorProcess } from './coordinator-rig.ts';
import type { Fate } from '../rig/fate.ts';
import type { GatedWorker } from '../rig/gated-worker.ts';
import { SteppedClock } from '../rig/stepped-clock.ts';

export const TTL_MS = 5_000;
export const S = 'session-0123456789abcdef';

export let clock: SteppedClock;
export let gate: GatedWorker;
export let a: CoordinatorProcess;

export async function begin(slots?: number): Promise<void> {
  clock = new SteppedClock();
  gate = newGate(clock, slots);
  await gate.start();
  a = new CoordinatorProcess(gate);
}

/** The slot of a lock. */
export function slotOf(name: string): number {
  return gate.slotOfKey(Buffer.from(lockKey(name)));
}

export function homeSlot(): number {
  return gate.slotOfKey(Buffer.from(homeKey(S)));
}

/** A name in a slot other than the home and `others`. */
export function nameAway(others: readonly string[] = []): string {
  const taken = [homeSlot(), ...others.map(slotOf)];
  for (let i = 0; ; i++) if (!taken.includes(slotOf(`away-${i}`))) return `away-${i}`;
}

export async function open(): Promise<void> {
  const sent = a.session(Kind.sessionOpen, S, TTL_MS);
  await clock.run(10);
  expect(sent.results).toMatchObject([{ status: 201, ttlMs: TTL_MS }]);
}

export async function hold(name: string, process = a): Promise<string> {
  const token = freshToken();
  const sent = process.acquire(name, token, S);
  await clock.run(20);
  expect(sent.results).toMatchObject([{ status: 201, ttlMs: TTL_MS }]);
  return token;
}

export const isOf = (kind: number) => (op: Op) => op.kind === kind;

/** The next op for which `test` is true gets this fate. */
export function once(test: (op: Op) => boolean, fate: Fate): void {
  let isOver = false;
  gate.fate = (op) => {
    if (isOver || !test(op)) return { delayMs: 1 };
    isOver = true;
    return fate;
  };
}

export function expectQuiet(...processes: CoordinatorProcess[]): void {
  for (const { connections, calls } of processes) {
    expect(connections.open).toBe(0);
    expect(calls.size).toBe(0);
  }
}
