import { beforeEach, describe, expect, test } from 'vitest';
import { LIMITS } from '../../../src/platform/limits.ts';
import { Kind } from '../../../src/platform/op.ts';
import { Section } from '../../../src/protocol/binary/response.ts';
import { freshToken, homeKey, lockKey, ModelProcess, stubKey } from './coordinator-rig.ts';
import {
  a,
  begin,
  clock,
  expectQuiet,
  hold,
  isOf,
  model,
  nameAway,
  once,
  open,
  S,
  slotOf,
  TTL_MS,
} from './session-rig.ts';

beforeEach(() => begin());

describe('a session', () => {
  test('renews and ends all its locks with one request', () => {
    open();
    const names = Array.from({ length: 40 }, (_, i) => `lock-${i}`);
    names.forEach((name) => hold(name));
    clock.advance(3_000);
    const renewed = a.session(Kind.sessionRenew, S);
    clock.advance(20);
    expect(renewed.results).toMatchObject([{ status: 200, code: undefined, sections: Section.claim }]);
    expect(renewed.results[0].expiresInMs).toBeGreaterThan(TTL_MS - 10);
    clock.advance(4_000);
    expect(names.every((name) => model.claims.has(lockKey(name)))).toBe(true);
    const ended = a.session(Kind.sessionEnd, S);
    clock.advance(20);
    expect(ended.results).toMatchObject([{ status: 204, sections: 0 }]);
    expect(model.claims.size + model.stubs.size + model.sessions.size).toBe(0);
    for (const kind of [Kind.sessionRenew, Kind.sessionEnd, Kind.sessionGet]) {
      const late = a.session(kind, S);
      clock.advance(20);
      expect(late.results).toMatchObject([{ status: 410, code: 'session_ended' }]);
    }
    expectQuiet(a);
  });

  test('shows its own remaining time, and no internal data', () => {
    open();
    hold('one');
    clock.advance(1_000);
    const got = a.session(Kind.sessionGet, S);
    clock.advance(10);
    expect(got.results).toMatchObject([{ status: 200, sections: Section.claim }]);
    expect(got.results[0].expiresInMs).toBeLessThan(TTL_MS - 1_000);
  });

  test('can still be read between its guaranteed time and its actual end', () => {
    open();
    model.sessions.get(homeKey(S))!.promisedUntil = clock.now();
    const got = a.session(Kind.sessionGet, S);
    clock.advance(10);
    expect(got.results).toMatchObject([{ status: 200, expiresInMs: 0 }]);
  });

  test('joins a slot once, and its locks end with it when nobody renews it', () => {
    open();
    const token = hold('one');
    const joins = model.done[Kind.sessionJoin];
    expect([joins, model.done[Kind.sessionActivate]]).toEqual([1, 1]);
    expect(a.acquire('one', token, S).results).toEqual([]);
    clock.advance(10);
    expect(model.done[Kind.sessionJoin]).toBe(joins);
    clock.advance(TTL_MS + 1_000);
    model.expire();
    expect(model.claims.size + model.stubs.size + model.sessions.size).toBe(0);
  });

  test('is served by any process', () => {
    const b = new ModelProcess(model);
    open();
    const name = nameAway();
    const token = hold(name, b);
    expect(hold(nameAway([name]))).not.toBe(token);
    const again = a.acquire(name, token, S);
    clock.advance(20);
    expect(again.results).toMatchObject([{ status: 200 }]);
    expectQuiet(a, b);
  });

  test('opens only once when the first response is lost, and is reported as new', () => {
    once(isOf(Kind.sessionOpen), { delayMs: 1, loseResponse: 'unknown' });
    const sent = a.session(Kind.sessionOpen, S, TTL_MS);
    clock.advance(100);
    expect(sent.results).toMatchObject([{ status: 201 }]);
    const again = a.session(Kind.sessionOpen, S, TTL_MS);
    clock.advance(100);
    expect(again.results).toMatchObject([{ status: 200 }]);
  });

  test('many slots are renewed with a bounded number of ops under way', () => {
    begin(LIMITS.slots);
    open();
    const tokens = Array.from({ length: 20_000 }, (_, i) => a.acquire(`lock-${i}`, freshToken(), S));
    clock.advance(200);
    expect(tokens.every(({ results }) => results.length === 1 && results[0].status === 201)).toBe(true);
    const slots = model.stubs.size;
    expect(slots).toBeGreaterThan(4_000);
    model.underWayMax = 0;
    const renewed = a.session(Kind.sessionRenew, S);
    clock.advance(200);
    expect(renewed.results).toMatchObject([{ status: 200 }]);
    expect(model.done[Kind.stubRenew]).toBe(slots);
    expect(model.underWayMax).toBe(LIMITS.fanOutMax);
    const ended = a.session(Kind.sessionEnd, S);
    clock.advance(200);
    expect(ended.results).toMatchObject([{ status: 204 }]);
    expect(model.claims.size).toBe(0);
    expectQuiet(a);
  });
});

describe('a keep-alive', () => {
  test('ends the session when an active stub is missing, and lets the other stubs expire as promised', () => {
    open();
    const lost = nameAway();
    hold(lost);
    const other = nameAway([lost]);
    hold(other);
    model.stubs.delete(stubKey(slotOf(lost), S));
    const renewed = a.session(Kind.sessionRenew, S);
    clock.advance(20);
    expect(renewed.results).toMatchObject([{ status: 410, code: 'session_ended' }]);
    expect(model.sessions.size).toBe(0);
    expect([...model.stubs.keys()]).toEqual([stubKey(slotOf(other), S)]);
    expect(a.session(Kind.sessionRenew, S).results).toEqual([]);
    clock.advance(20);
    expect(model.stubs.size).toBe(1);
  });

  test('ignores a pending slot without a stub', () => {
    open();
    model.sessions.get(homeKey(S))!.slots.set(slotOf(nameAway()), false);
    const renewed = a.session(Kind.sessionRenew, S);
    clock.advance(20);
    expect(renewed.results).toMatchObject([{ status: 200 }]);
  });

  test('returns 503 with the earliest expiry when a slot is unreachable', () => {
    open();
    const name = nameAway();
    hold(name);
    clock.advance(1_000);
    expect(a.session(Kind.sessionRenew, S).results).toEqual([]);
    clock.advance(1_000);
    model.downUntil[slotOf(name)] = clock.now() + 60_000;
    const stub = model.stubs.get(stubKey(slotOf(name), S))!;
    const renewed = a.session(Kind.sessionRenew, S);
    clock.advance(3_500);
    expect(renewed.results).toMatchObject([{ status: 503, code: 'shard_unavailable' }]);
    const [{ expiresInMs, sections }] = renewed.results;
    expect(sections).toBe(Section.claim | Section.queue);
    // The response came at the timeout after 2 s, when 2 of the 5 s were left.
    expect(expiresInMs).toBeLessThanOrEqual(stub.promisedUntil - (clock.now() - 1_500));
    expect(expiresInMs).toBeGreaterThan(1_900);
  });

  test('guarantees no time for a slot that this process knows nothing about', () => {
    open();
    const name = nameAway();
    hold(name);
    model.downUntil[slotOf(name)] = clock.now() + 60_000;
    const b = new ModelProcess(model);
    const renewed = b.session(Kind.sessionRenew, S);
    clock.advance(3_500);
    expect(renewed.results).toMatchObject([{ code: 'shard_unavailable', expiresInMs: 0 }]);
  });

  test('recovers from a lost response to a stub renewal', () => {
    open();
    hold(nameAway());
    once(isOf(Kind.stubRenew), { delayMs: 1, loseResponse: 'unknown' });
    const renewed = a.session(Kind.sessionRenew, S);
    clock.advance(200);
    expect(renewed.results).toMatchObject([{ status: 200 }]);
    expect(model.done[Kind.stubRenew]).toBe(2);
  });

  test('enforces the limit on locks per session', () => {
    open();
    const name = nameAway();
    hold(name);
    const { claims } = model.stubs.get(stubKey(slotOf(name), S))!;
    Object.defineProperty(claims, 'size', { value: LIMITS.sessionLocksMax, configurable: true });
    a.session(Kind.sessionRenew, S);
    clock.advance(20);
    const rejected = a.acquire(nameAway([name]), freshToken(), S);
    clock.advance(20);
    expect(rejected.results).toMatchObject([{ status: 429, code: 'quota_exceeded' }]);
    Object.defineProperty(claims, 'size', { value: LIMITS.sessionLocksMax - 1 });
    a.session(Kind.sessionRenew, S);
    clock.advance(20);
    hold(nameAway([name]));
  });
});

describe('the end of a session', () => {
  test('succeeds and reaches all slots even if its response is lost', () => {
    open();
    hold(nameAway());
    once(isOf(Kind.sessionEnd), { delayMs: 1, loseResponse: 'unknown' });
    const ended = a.session(Kind.sessionEnd, S);
    clock.advance(200);
    expect(ended.results).toMatchObject([{ status: 204 }]);
    expect(model.claims.size + model.stubs.size).toBe(0);
  });

  test('reaches slots that were joined after it had begun', () => {
    open();
    const name = nameAway();
    model.fate = (op) => {
      // An acquire becomes active right before the end of the session.
      if (op.kind === Kind.sessionEnd) {
        model.fate = () => ({ delayMs: 0 });
        a.acquire(name, freshToken(), S);
        clock.advance(0);
        return { delayMs: 1 };
      }
      return { delayMs: 0 };
    };
    const ended = a.session(Kind.sessionEnd, S);
    clock.advance(200);
    expect(ended.results).toMatchObject([{ status: 204 }]);
    expect(model.claims.size + model.stubs.size).toBe(0);
  });

  test('is reported when the time is up, and continues in the background', () => {
    open();
    const name = nameAway();
    hold(name);
    model.downUntil[slotOf(name)] = clock.now() + 2_001;
    model.stubs.get(stubKey(slotOf(name), S))!.promisedUntil += 60_000;
    const ended = a.session(Kind.sessionEnd, S);
    clock.advance(1_990);
    expect(ended.results).toEqual([]);
    clock.advance(10);
    expect(ended.results).toMatchObject([{ status: 204 }]);
    expect(model.claims.size).toBe(1);
    clock.advance(20);
    expect(model.claims.size).toBe(0);
    expectQuiet(a);
  });
});
