/** A process with atomic batches over model slots. `begin` resets everything. */
import { expect } from 'vitest';
import type { Op } from '../../../src/platform/op.ts';
import { acquireOp, type SentBatch, freshToken, lockKey, ModelProcess } from './coordinator-rig.ts';
import { type Fate, ModelSlots } from '../rig/model-slots.ts';
import { SteppedClock } from '../rig/stepped-clock.ts';

export const TTL_MS = 30_000;
export const S = 'session-0123456789abcdef';

export let clock: SteppedClock;
export let model: ModelSlots;
export let a: ModelProcess;
export let tokens: string[];

export function begin(): void {
  clock = new SteppedClock();
  model = new ModelSlots(clock);
  restart();
  tokens = [];
}

/** Replaces the process that gets the requests by a new one. */
export function restart(): void {
  a = new ModelProcess(model);
}

export function slotOf(name: string): number {
  const key = Buffer.from(lockKey(name));
  return model.slotOfKey(key, 0, key.length);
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
    const claim = model.claims.get(lockKey(name));
    return claim?.token === tokens[i] && claim.pending === undefined;
  });

export function take(of: readonly string[], session = ''): SentBatch {
  const sent = a.batch(acquires(of, session));
  expect(sent.results).toEqual([]);
  clock.advance(60);
  return sent;
}

export function takeSingle(name: string): void {
  const op = acquireOp(name, freshToken(), '', 60_000);
  op.receivedAt = clock.now();
  const reject = (): void => {};
  model.submit(op, slotOf(name), { responses() {}, reject });
  clock.advance(5);
}

/** The next op of `kind` gets this fate. */
export function once(kind: number, fate: Fate, skip = 0): void {
  let left = skip;
  model.fate = (op) => (op.kind === kind && left-- === 0 ? fate : { delayMs: 1 });
}

/** Removes all claims in a slot, as if they had ended. */
export function loseClaims(slot: number): void {
  for (const [key, stub] of model.stubs) if (stub.slot === slot) model.stubs.delete(key);
  for (const [key, claim] of model.claims) if (claim.slot === slot) model.claims.delete(key);
}

export function expectNothingLeft(): void {
  expect(model.stubs.size).toBe(0);
  expect(a.connections.open).toBe(0);
  expect(a.calls.size).toBe(0);
}
