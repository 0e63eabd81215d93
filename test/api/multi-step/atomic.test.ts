import { beforeEach, describe, expect, test } from 'vitest';
import { LIMITS } from '../../../src/platform/limits.ts';
import { Kind } from '../../../src/platform/op.ts';
import {
  a,
  acquires,
  begin,
  clock,
  expectNothingLeft,
  held,
  loseClaims,
  model,
  names,
  once,
  sameAcquires,
  slotOf,
  take,
  takeSingle,
  tokens,
  TTL_MS,
} from './atomic-rig.ts';
import { acquireOp, freshToken, lockKey } from './coordinator-rig.ts';

beforeEach(() => begin());

describe('a batch', () => {
  test('holds all its locks', () => {
    const of = names(7);
    const sent = take(of);
    expect(sent.results).toHaveLength(1);
    const got = sent.results[0].held!;
    expect(got.map(({ status, ttlMs }) => [status, ttlMs])).toEqual(of.map(() => [201, TTL_MS]));
    expect(held(of)).toEqual(of.map(() => true));
    for (const [i, name] of of.entries()) {
      const claim = model.claims.get(lockKey(name))!;
      expect(got[i].fencingToken).toBe(claim.fencingToken);
      // The test checks a little later than the response was sent.
      expect(got[i].expiresInMs).toBeLessThanOrEqual(claim.promisedUntil - clock.now() + 60);
      expect(got[i].expiresInMs).toBeGreaterThan(TTL_MS - 60);
    }
    expectNothingLeft();
  });

  test('contacts one owner after another, in a fixed order', () => {
    const order: string[] = [];
    model.fate = (op) => {
      if (op.kind === Kind.acquire) order.push(`t${op.slot % 3}`);
      return { delayMs: 1 };
    };
    take(names(9).reverse());
    expect(order).toHaveLength(9);
    expect(order).toEqual([...order].sort());
  });

  test('keeps nothing when one lock is held, and says which', () => {
    const of = names(7);
    takeSingle(of[3]);
    const sent = take(of);
    expect(sent.results).toEqual([{ held: undefined, index: 3, code: 'lock_held' }]);
    expect(held(of)).toEqual(of.map(() => false));
    expectNothingLeft();
    // The tokens of a failed batch can be used again.
    model.claims.delete(lockKey(of[3]));
    const again = a.batch(sameAcquires(of));
    clock.advance(60);
    expect(again.results[0].held).toHaveLength(7);
  });

  test('keeps the locks that its tokens already held', () => {
    const of = names(4);
    take(of);
    const other = names(5).find((name) => !of.includes(name))!;
    takeSingle(other);
    const longer = [...sameAcquires(of), acquireOp(other, freshToken(), '', TTL_MS)];
    const sent = a.batch(longer);
    clock.advance(60);
    expect(sent.results).toMatchObject([{ index: 4, code: 'lock_held' }]);
    expect(held(of)).toEqual(of.map(() => true));
  });

  test('acquires the missing locks in a slot where it already holds one', () => {
    const [name] = names(1);
    const other = Array.from({ length: 500 }, (_, i) => `x-${i}`).find((x) => slotOf(x) === slotOf(name))!;
    take([name]);
    const [token] = tokens;
    const sent = a.batch([acquireOp(name, token, '', TTL_MS), acquireOp(other, freshToken(), '', TTL_MS)]);
    clock.advance(60);
    expect(sent.results[0].held!.map(({ status }) => status)).toEqual([200, 201]);
  });

  test('returns the same claims to a retry', () => {
    const of = names(5);
    take(of);
    clock.advance(1_000);
    const again = a.batch(sameAcquires(of));
    clock.advance(60);
    const got = again.results[0].held!;
    expect(got.map(({ status }) => status)).toEqual(of.map(() => 200));
    for (const { expiresInMs } of got) expect(expiresInMs).toBeLessThanOrEqual(TTL_MS - 1_000);
  });

  test('may not be too large', () => {
    const large = acquires(Array.from({ length: 900 }, (_, i) => `large-${i}`));
    for (const op of large) {
      op.bytes = Buffer.concat([op.bytes, Buffer.alloc(1_100, 0x20)]);
      op.metadataAt = op.bytes.length - 1_100;
      op.metadataLength = 1_100;
    }
    expect(large.length * 1_200).toBeGreaterThan(LIMITS.batchBytesMax);
    const sent = a.batch(large);
    clock.advance(1);
    expect(sent.results).toEqual([{ held: undefined, index: -1, code: 'too_large' }]);
    expect(model.done[Kind.acquire]).toBe(0);
    const none = a.batch([]);
    clock.advance(1);
    expect(none.results).toEqual([{ held: [], index: -1, code: undefined }]);
  });
});

describe('failures', () => {
  test('an acquire of unknown outcome: nothing is kept', () => {
    const of = names(4);
    once(Kind.acquire, { delayMs: 1, loseResponse: 'unknown' }, 2);
    const sent = take(of);
    expect(sent.results).toEqual([{ held: undefined, index: -1, code: 'shard_unavailable' }]);
    expect(held(of)).toEqual(of.map(() => false));
    expectNothingLeft();
  });

  test('a slot without an owner: the other locks are released', () => {
    const of = names(4);
    model.downUntil[slotOf(of[3])] = clock.now() + 60_000;
    const sent = take(of);
    clock.advance(3_000);
    expect(sent.results).toEqual([{ held: undefined, index: -1, code: 'moving' }]);
    expect(model.claims.size).toBe(0);
    clock.advance(60_000);
    expectNothingLeft();
  });

  test('a confirm whose response is lost: a verify shows that it took effect', () => {
    const of = names(4);
    once(Kind.confirm, { delayMs: 1, loseResponse: 'unknown' }, 1);
    const sent = take(of);
    clock.advance(100);
    expect(sent.results[0].held).toHaveLength(4);
    expect(held(of)).toEqual(of.map(() => true));
    for (const [i, name] of of.entries()) {
      const left = model.claims.get(lockKey(name))!.promisedUntil - clock.now();
      expect(sent.results[0].held![i].expiresInMs).toBeLessThan(left + 160);
    }
  });

  test('a slot whose pending claims are gone: what was confirmed is released', () => {
    const of = names(4);
    model.fate = (op) => {
      if (op.kind === Kind.confirm && op.slot === slotOf(of[2])) loseClaims(op.slot);
      return { delayMs: 1 };
    };
    const sent = take(of);
    expect(sent.results).toEqual([{ held: undefined, index: -1, code: 'shard_unavailable' }]);
    expect(model.claims.size).toBe(0);
    expectNothingLeft();
  });

  test('a confirm that had no effect, and then nothing is left to confirm: nothing is kept', () => {
    const of = names(4);
    once(Kind.confirm, { delayMs: 1, drop: true }, 1);
    const { fate } = model;
    let isGone = false;
    model.fate = (op) => {
      const its = fate(op);
      if (its.drop) isGone = true;
      if (its.drop) loseClaims(op.slot);
      return its;
    };
    const sent = take(of);
    clock.advance(100);
    expect(isGone).toBe(true);
    expect(sent.results).toEqual([{ held: undefined, index: -1, code: 'shard_unavailable' }]);
    expect(model.claims.size).toBe(0);
    expectNothingLeft();
  });

  test('a rollback that gets no response: the outcome is unknown', () => {
    const of = names(4);
    let isLost = false;
    model.fate = (op) => {
      if (op.kind === Kind.confirm && op.slot === slotOf(of[2]) && !isLost) {
        isLost = true;
        loseClaims(op.slot);
      }
      return { delayMs: 1, drop: op.kind === Kind.release };
    };
    const sent = take(of);
    clock.advance(3_000);
    expect(sent.results).toEqual([{ held: undefined, index: -1, code: 'outcome_unknown' }]);
    expect(held(of)).toEqual([true, true, false, true]);
    expectNothingLeft();
  });

  test('a confirm that cannot be settled: the outcome is unknown, and a retry gets all locks', () => {
    const of = names(4);
    model.fate = (op) => ({ delayMs: 1, drop: op.kind === Kind.confirm && op.slot === slotOf(of[1]) });
    const sent = take(of);
    clock.advance(3_000);
    expect(sent.results).toEqual([{ held: undefined, index: -1, code: 'outcome_unknown' }]);
    expect(held(of)).toEqual([true, false, true, true]);
    model.fate = () => ({ delayMs: 1 });
    const early = a.batch(sameAcquires(of));
    clock.advance(100);
    expect(early.results).toMatchObject([{ index: 1, code: 'lock_held' }]);
    expect(held(of)).toEqual([true, false, true, true]);
    clock.advance(LIMITS.unconfirmedMs);
    const again = a.batch(sameAcquires(of));
    clock.advance(100);
    expect(again.results[0].held).toHaveLength(4);
    expect(held(of)).toEqual(of.map(() => true));
  });

  test('its process dies halfway: pending claims expire on their own', () => {
    const of = names(6);
    let left = 4;
    model.fate = () => {
      if (left-- === 0) a.die();
      return { delayMs: 1 };
    };
    take(of);
    expect(model.claims.size).toBeGreaterThan(0);
    expect(held(of)).toEqual(of.map(() => false));
    clock.advance(LIMITS.unconfirmedMs + 100);
    model.expire();
    expect(model.claims.size + model.stubs.size).toBe(0);
  });

  test.each([
    [0, 0],
    [2, 0],
    [4, 0],
    [5, 6],
  ])('its client disconnects after %d ms: %d of its claims remain', (ms, count) => {
    const of = names(6);
    const batch = a.atomic.begin({ held: lose, failed: lose, rejected: lose })!;
    for (const op of acquires(of)) {
      op.receivedAt = clock.now();
      batch.add(op);
    }
    batch.submit();
    clock.advance(ms);
    batch.leave();
    clock.advance(100);
    expect(model.claims.size).toBe(count);
    expectNothingLeft();
  });
});

const lose = (): void => expect.unreachable();
