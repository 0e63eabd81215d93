/** A process with atomic batches in front of a worker. `begin` resets everything. */
import { expect } from 'vitest';
import { Kind, type Op } from '../../../src/platform/op.ts';
import {
  acquireOp,
  type SentBatch,
  freshToken,
  lockKey,
  newGate,
  CoordinatorProcess,
} from './coordinator-rig.ts';
import type { Fate } from '../rig/fate.ts';
import type { GatedWorker } from '../rig/gated-worker.ts';
import { SteppedClock } from '../rig/stepped-clock.ts';

export const TTL_MS = 30_000;
export const S = 'session-0123456789abcdef';

export let clock: SteppedClock;
export let gate: GatedWorker;
export let a: CoordinatorProcess;
export let tokens: string[];

export async function begin(): Promise<void> {
  clock = new SteppedClock();
  gate = newGate(clock);
  await gate.start();
  a = new CoordinatorProcess(gate);
  tokens = [];
}

export function slotOf(name: string): number {
  return gate.slotOfKey(Buffer.from(lockKey(name)));
}

/**
 * Names of `count` locks, each in a different slot, spread over all three owners, in the order in which the
 * owners are contacted.
 */
export function names(count: number): string[] {
  const all = Array.from({ length: 200 }, (_, i) => `lock-${i}`);
  const bySlot = new Map(all.map((name) => [slotOf(name), name]));
  const slots = Array.from({ length: count }, (_, slot) => slot);
  return slots.sort((x, y) => (x % 3) - (y % 3) || x - y).map((slot) => bySlot.get(slot)!);
}

/** Acquires of these locks with new tokens. */
export function acquires(of: readonly string[], session = ''): Op[] {
  tokens = of.map(() => freshToken());
  return sameAcquires(of, session);
}

/** Builds acquires that reuse the tokens of the last batch. */
export const sameAcquires = (of: readonly string[], session = ''): Op[] =>
  of.map((name, i) => acquireOp(name, tokens[i], session, session === '' ? TTL_MS : 0));

/** By lock: whether the token of the last batch holds it. */
export const held = (of: readonly string[]): boolean[] =>
  of.map((name, i) => {
    const claim = gate.find(lockKey(name));
    return claim?.token === tokens[i] && !claim.isPending;
  });

export async function take(of: readonly string[], session = ''): Promise<SentBatch> {
  const sent = a.batch(acquires(of, session));
  expect(sent.results).toEqual([]);
  await clock.run(60);
  return sent;
}

/** Acquires a lock outside any batch, and returns the op. */
export async function takeSingle(name: string): Promise<Op> {
  const op = acquireOp(name, freshToken(), '', 60_000);
  gate.inject(op);
  await clock.run(5);
  return op;
}

/** The next op of `kind` gets this fate. */
export function once(kind: number, fate: Fate, skip = 0): void {
  let left = skip;
  gate.fate = (op) => (op.kind === kind && left-- === 0 ? fate : { delayMs: 1 });
}

/** Ends the pending claims that this confirm is about. */
export function loseClaims(confirm: Op): void {
  gate.inject(confirm, { kind: Kind.stubEnd, slot: confirm.slot });
}

export function expectNothingLeft(): void {
  expect(gate.stubs.length).toBe(0);
  expect(a.connections.open).toBe(0);
  expect(a.calls.size).toBe(0);
}
