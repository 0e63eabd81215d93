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
  gate,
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
  test('holds all its locks', async () => {
    const of = names(7);
    const sent = await take(of);
    expect(sent.results).toHaveLength(1);
    const got = sent.results[0].held!;
    expect(got.map(({ status, ttlMs }) => [status, ttlMs])).toEqual(of.map(() => [201, TTL_MS]));
    expect(held(of)).toEqual(of.map(() => true));
    for (const [i, name] of of.entries()) {
      const claim = gate.find(lockKey(name))!;
      expect(got[i].fencingToken).toBe(claim.fencingToken);
      // The test checks a little later than the response was sent.
      expect(got[i].expiresInMs).toBeLessThanOrEqual(claim.promisedUntil - clock.now() + 60);
      expect(got[i].expiresInMs).toBeGreaterThan(TTL_MS - 60);
    }
    expectNothingLeft();
  });

  test('contacts one owner after another, in a fixed order', async () => {
    const order: string[] = [];
    gate.fate = (op) => {
      if (op.kind === Kind.acquire) order.push(`t${op.slot % 3}`);
      return { delayMs: 1 };
    };
    await take(names(9).reverse());
    expect(order).toHaveLength(9);
    expect(order).toEqual([...order].sort());
  });

  test('keeps nothing when one lock is held, and says which', async () => {
    const of = names(7);
    const single = await takeSingle(of[3]);
    const sent = await take(of);
    expect(sent.results).toEqual([{ held: undefined, index: 3, code: 'lock_held' }]);
    expect(held(of)).toEqual(of.map(() => false));
    expectNothingLeft();
    // The tokens of a failed batch can be used again.
    gate.inject(single, { kind: Kind.release });
    const again = a.batch(sameAcquires(of));
    await clock.run(60);
    expect(again.results[0].held).toHaveLength(7);
  });

  test('keeps the locks that its tokens already held', async () => {
    const of = names(4);
    await take(of);
    const other = names(5).find((name) => !of.includes(name))!;
    await takeSingle(other);
    const longer = [...sameAcquires(of), acquireOp(other, freshToken(), '', TTL_MS)];
    const sent = a.batch(longer);
    await clock.run(60);
    expect(sent.results).toMatchObject([{ index: 4, code: 'lock_held' }]);
    expect(held(of)).toEqual(of.map(() => true));
  });

  test('acquires the missing locks in a slot where it already holds one', async () => {
    const [name] = names(1);
    const other = Array.from({ length: 500 }, (_, i) => `x-${i}`).find((x) => slotOf(x) === slotOf(name))!;
    await take([name]);
    const [token] = tokens;
    const sent = a.batch([acquireOp(name, token, '', TTL_MS), acquireOp(other, freshToken(), '', TTL_MS)]);
    await clock.run(60);
    expect(sent.results[0].held!.map(({ status }) => status)).toEqual([200, 201]);
  });

  test('returns the same claims to a retry', async () => {
    const of = names(5);
    await take(of);
    await clock.run(1_000);
    const again = a.batch(sameAcquires(of));
    await clock.run(60);
    const got = again.results[0].held!;
    expect(got.map(({ status }) => status)).toEqual(of.map(() => 200));
    for (const { expiresInMs } of got) expect(expiresInMs).toBeLessThanOrEqual(TTL_MS - 1_000);
  });

  test('may not be too large', async () => {
    const large = acquires(Array.from({ length: 900 }, (_, i) => `large-${i}`));
    for (const op of large) {
      op.bytes = Buffer.concat([op.bytes, Buffer.alloc(1_100, 0x20)]);
      op.metadataAt = op.bytes.length - 1_100;
      op.metadataLength = 1_100;
    }
    expect(large.length * 1_200).toBeGreaterThan(LIMITS.batchBytesMax);
    const sent = a.batch(large);
    await clock.run(1);
    expect(sent.results).toEqual([{ held: undefined, index: -1, code: 'too_large' }]);
    expect(gate.done[Kind.acquire]).toBe(0);
    const none = a.batch([]);
    await clock.run(1);
    expect(none.results).toEqual([{ held: [], index: -1, code: undefined }]);
  });
});

describe('failures', () => {
  test('an acquire of unknown outcome: nothing is kept', async () => {
    const of = names(4);
    once(Kind.acquire, { delayMs: 1, loseResponse: 'unknown' }, 2);
    const sent = await take(of);
    expect(sent.results).toEqual([{ held: undefined, index: -1, code: 'shard_unavailable' }]);
    expect(held(of)).toEqual(of.map(() => false));
    expectNothingLeft();
  });

  test.each([0, 1, 20])('every op is executed again %d ms later: all locks are held', async (duplicateMs) => {
    const of = names(4);
    gate.fate = () => ({ delayMs: 1, duplicateMs });
    const sent = await take(of);
    expect(gate.done[Kind.acquire]).toBe(8);
    expect(sent.results).toMatchObject([{ held: of.map(() => ({ status: 201 })) }]);
    expect(held(of)).toEqual(of.map(() => true));
    expectNothingLeft();
  });

  test('a slot without an owner: the other locks are released', async () => {
    const of = names(4);
    gate.downUntil[slotOf(of[3])] = clock.now() + 60_000;
    const sent = await take(of);
    await clock.run(3_000);
    expect(sent.results).toEqual([{ held: undefined, index: -1, code: 'moving' }]);
    expect(gate.claims.length).toBe(0);
    await clock.run(60_000);
    expectNothingLeft();
  });

  test('a confirm whose response is lost: a verify shows that it took effect', async () => {
    const of = names(4);
    once(Kind.confirm, { delayMs: 1, loseResponse: 'unknown' }, 1);
    const sent = await take(of);
    await clock.run(100);
    expect(sent.results[0].held).toHaveLength(4);
    expect(held(of)).toEqual(of.map(() => true));
    for (const [i, name] of of.entries()) {
      const left = gate.find(lockKey(name))!.promisedUntil - clock.now();
      expect(sent.results[0].held![i].expiresInMs).toBeLessThan(left + 160);
    }
  });

  test('a slot whose pending claims are gone: what was confirmed is released', async () => {
    const of = names(4);
    gate.fate = (op) => {
      if (op.kind === Kind.confirm && op.slot === slotOf(of[2])) loseClaims(op);
      return { delayMs: 1 };
    };
    const sent = await take(of);
    expect(sent.results).toEqual([{ held: undefined, index: -1, code: 'shard_unavailable' }]);
    expect(gate.claims.length).toBe(0);
    expectNothingLeft();
  });

  test('a batch that was too late in every slot can be retried with the same tokens', async () => {
    const of = names(2);
    gate.fate = (op) => {
      if (op.kind === Kind.confirm) loseClaims(op);
      return { delayMs: 1 };
    };
    expect((await take(of)).results).toMatchObject([{ code: 'shard_unavailable' }]);
    gate.fate = () => ({ delayMs: 1 });
    a.batch(sameAcquires(of));
    await clock.run(100);
    expect(held(of)).toEqual([true, true]);
  });

  test('a confirm that had no effect, and then nothing is left to confirm: nothing is kept', async () => {
    const of = names(4);
    once(Kind.confirm, { delayMs: 1, drop: true }, 1);
    const { fate } = gate;
    let isGone = false;
    gate.fate = (op) => {
      const its = fate(op)!;
      if (its.drop) isGone = true;
      if (its.drop) loseClaims(op);
      return its;
    };
    const sent = await take(of);
    await clock.run(100);
    expect(isGone).toBe(true);
    expect(sent.results).toEqual([{ held: undefined, index: -1, code: 'shard_unavailable' }]);
    expect(gate.claims.length).toBe(0);
    expectNothingLeft();
  });

  test('a rollback that gets no response: the outcome is unknown', async () => {
    const of = names(4);
    let isLost = false;
    gate.fate = (op) => {
      if (op.kind === Kind.confirm && op.slot === slotOf(of[2]) && !isLost) {
        isLost = true;
        loseClaims(op);
      }
      return { delayMs: 1, drop: op.kind === Kind.release };
    };
    const sent = await take(of);
    await clock.run(3_000);
    expect(sent.results).toEqual([{ held: undefined, index: -1, code: 'outcome_unknown' }]);
    expect(held(of)).toEqual([true, true, false, true]);
    expectNothingLeft();
  });

  test('a confirm that cannot be settled: the outcome is unknown, and a retry gets all locks', async () => {
    const of = names(4);
    gate.fate = (op) => ({ delayMs: 1, drop: op.kind === Kind.confirm && op.slot === slotOf(of[1]) });
    const sent = await take(of);
    await clock.run(3_000);
    expect(sent.results).toEqual([{ held: undefined, index: -1, code: 'outcome_unknown' }]);
    expect(held(of)).toEqual([true, false, true, true]);
    gate.fate = () => ({ delayMs: 1 });
    const early = a.batch(sameAcquires(of));
    await clock.run(100);
    expect(early.results).toMatchObject([{ index: 1, code: 'lock_held' }]);
    expect(held(of)).toEqual([true, false, true, true]);
    await clock.run(LIMITS.unconfirmedMs);
    const again = a.batch(sameAcquires(of));
    await clock.run(100);
    expect(again.results[0].held).toHaveLength(4);
    expect(held(of)).toEqual(of.map(() => true));
  });

  test('its process dies halfway: pending claims expire on their own', async () => {
    const of = names(6);
    let left = 4;
    gate.fate = () => {
      if (left-- === 0) a.die();
      return { delayMs: 1 };
    };
    await take(of);
    expect(gate.claims.length).toBeGreaterThan(0);
    expect(held(of)).toEqual(of.map(() => false));
    await clock.run(LIMITS.unconfirmedMs + 100);
    expect(gate.claims.length + gate.stubs.length).toBe(0);
  });

  test.each([
    [0, 0],
    [2, 0],
    [4, 0],
    [5, 6],
  ])('its client disconnects after %d ms: %d of its claims remain', async (ms, count) => {
    const of = names(6);
    const batch = a.atomic.begin({ held: lose, failed: lose, rejected: lose })!;
    for (const op of acquires(of)) {
      op.receivedAt = clock.now();
      batch.add(op);
    }
    batch.submit();
    await clock.run(ms);
    batch.leave();
    await clock.run(100);
    expect(gate.claims.length).toBe(count);
    expectNothingLeft();
  });
});

const lose = (): void => expect.unreachable();
