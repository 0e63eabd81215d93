import { beforeEach, describe, expect, test } from 'vitest';
import { SessionName } from '../../../src/api/multi-step/session-name.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import { Kind } from '../../../src/platform/op.ts';
import {
  a,
  acquires,
  begin,
  clock,
  held,
  model,
  names,
  restart,
  S,
  slotOf,
  take,
  TTL_MS,
} from './atomic-rig.ts';
import { acquireOp, freshToken, homeKey, lockKey, stubKey } from './coordinator-rig.ts';

beforeEach(() => begin());

describe('an atomic batch in a session', () => {
  beforeEach(() => {
    const opened = a.session(Kind.sessionOpen, S, TTL_MS);
    clock.advance(10);
    expect(opened.results).toHaveLength(1);
  });

  test('its claims are bound to the session, in active slots', () => {
    const of = names(6);
    const sent = take(of, S);
    const got = sent.results[0].held!;
    expect(held(of)).toEqual(of.map(() => true));
    for (const [i, name] of of.entries()) {
      const stub = model.stubs.get(stubKey(slotOf(name), S))!;
      expect(model.claims.get(lockKey(name))!.session).toBe(stub);
      expect(model.sessions.get(homeKey(S))!.slots.get(slotOf(name))).toBe(true);
      expect(got[i].expiresInMs).toBeGreaterThan(TTL_MS - 100);
      expect(got[i].expiresInMs).toBeLessThanOrEqual(stub.promisedUntil - clock.now() + 60);
    }
    const ended = a.session(Kind.sessionEnd, S);
    clock.advance(20);
    expect(ended.results).toMatchObject([{ status: 204 }]);
    expect(model.claims.size).toBe(0);
  });

  test('does not promise more than an older stub has', () => {
    const [name, ...others] = names(3);
    take([name], S);
    clock.advance(5_000);
    const second = Array.from({ length: 500 }, (_, i) => `x-${i}`).find((x) => slotOf(x) === slotOf(name))!;
    const sent = take([second, ...others], S);
    const got = sent.results[0].held!;
    expect(got[0].expiresInMs).toBeLessThanOrEqual(TTL_MS - 5_000);
    expect(got[1].expiresInMs).toBeGreaterThan(TTL_MS - 100);
  });

  test('acquires nothing if the session has ended', () => {
    model.sessions.clear();
    const sent = take(names(3), S);
    expect(sent.results).toEqual([{ held: undefined, index: 0, code: 'session_ended' }]);
    expect(model.done[Kind.acquire]).toBe(0);
  });

  test('acquires nothing if the session is at its lock limit', () => {
    const [name, ...others] = names(3);
    a.known.counted(SessionName.ofClaim(acquireOp(name, freshToken(), S)), LIMITS.sessionLocksMax);
    const ops = [acquireOp(name, freshToken(), '', TTL_MS), ...acquires(others, S)];
    const sent = a.batch(ops);
    clock.advance(60);
    expect(sent.results).toEqual([{ held: undefined, index: 1, code: 'quota_exceeded' }]);
    expect(model.done[Kind.acquire]).toBe(0);
  });

  test('acquires nothing while a slot cannot create a stub, but a retry may succeed', () => {
    const of = names(3);
    take([of[0]], S);
    const slot = slotOf(of[0]);
    model.sessions.get(homeKey(S))!.slots.set(slot, false);
    model.stubs.get(stubKey(slot, S))!.promisedUntil = 0;
    restart();
    expect(take(of, S).results).toMatchObject([{ code: 'shard_unavailable' }]);
    expect(model.claims.size).toBe(0);
    clock.advance(4_000);
    expect(take(of, S).results[0].held).toHaveLength(3);
  });

  test('keeps nothing if the session ends meanwhile', () => {
    model.fate = (op) => {
      if (op.kind === Kind.sessionActivate) model.sessions.clear();
      return { delayMs: 1 };
    };
    const of = names(3);
    const sent = take(of, S);
    expect(sent.results).toMatchObject([{ code: 'session_ended' }]);
    expect(model.claims.size).toBe(0);
  });
});
