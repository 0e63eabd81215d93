import { beforeEach, describe, expect, test } from 'vitest';
import { SessionName } from '../../../src/api/multi-step/sessions/session-name.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import { Kind } from '../../../src/platform/op.ts';
import { a, acquires, begin, clock, held, gate, names, S, slotOf, take, TTL_MS } from './atomic-rig.ts';
import {
  acquireOp,
  acquirePending,
  endHome,
  endStub,
  freshToken,
  homeKey,
  lockKey,
  stubKey,
} from './coordinator-rig.ts';

beforeEach(() => begin());

describe('an atomic batch in a session', () => {
  beforeEach(async () => {
    const opened = a.session(Kind.sessionOpen, S, TTL_MS);
    await clock.run(10);
    expect(opened.results).toHaveLength(1);
  });

  test('its claims are bound to the session, in active slots', async () => {
    const of = names(6);
    const sent = await take(of, S);
    const got = sent.results[0].held!;
    expect(held(of)).toEqual(of.map(() => true));
    for (const [i, name] of of.entries()) {
      const stub = gate.stub(slotOf(name), stubKey(S))!;
      expect(stub.claims()).toMatchObject([{ key: lockKey(name) }]);
      expect(gate.find(homeKey(S))!.slots().get(slotOf(name))).toBe(true);
      expect(got[i].expiresInMs).toBeGreaterThan(TTL_MS - 100);
      expect(got[i].expiresInMs).toBeLessThanOrEqual(stub.promisedUntil - clock.now() + 60);
    }
    const ended = a.session(Kind.sessionEnd, S);
    await clock.run(20);
    expect(ended.results).toMatchObject([{ status: 204 }]);
    expect(gate.claims.length).toBe(0);
  });

  test('does not promise more than an older stub has', async () => {
    const [name, ...others] = names(3);
    await take([name], S);
    await clock.run(5_000);
    const second = Array.from({ length: 500 }, (_, i) => `x-${i}`).find((x) => slotOf(x) === slotOf(name))!;
    const sent = await take([second, ...others], S);
    const got = sent.results[0].held!;
    expect(got[0].expiresInMs).toBeLessThanOrEqual(TTL_MS - 5_000);
    expect(got[1].expiresInMs).toBeGreaterThan(TTL_MS - 100);
  });

  test('acquires nothing if the session has ended', async () => {
    endHome(gate, S);
    const sent = await take(names(3), S);
    expect(sent.results).toEqual([{ held: undefined, index: 0, code: 'session_ended' }]);
    expect(gate.done[Kind.acquire]).toBe(0);
  });

  test('acquires nothing if the session is at its lock limit', async () => {
    const [name, ...others] = names(3);
    a.known.counted(SessionName.ofClaim(acquireOp(name, freshToken(), S)), LIMITS.sessionLocksMax);
    const ops = [acquireOp(name, freshToken(), '', TTL_MS), ...acquires(others, S)];
    const sent = a.batch(ops);
    await clock.run(60);
    expect(sent.results).toEqual([{ held: undefined, index: 1, code: 'quota_exceeded' }]);
    expect(gate.done[Kind.acquire]).toBe(0);
  });

  test('acquires nothing while a slot cannot create a stub, but a retry may succeed', async () => {
    const of = names(3);
    acquirePending(gate, of[0], S);
    endStub(gate, slotOf(of[0]), S);
    expect((await take(of, S)).results).toMatchObject([{ code: 'shard_unavailable' }]);
    expect(gate.claims.length).toBe(0);
    await clock.run(4_000);
    expect((await take(of, S)).results[0].held).toHaveLength(3);
  });

  test('keeps nothing if the session ends meanwhile', async () => {
    gate.fate = (op) => {
      if (op.kind === Kind.sessionActivate) endHome(gate, S);
      return { delayMs: 1 };
    };
    const of = names(3);
    const sent = await take(of, S);
    expect(sent.results).toMatchObject([{ code: 'session_ended' }]);
    expect(gate.claims.length).toBe(0);
  });
});
