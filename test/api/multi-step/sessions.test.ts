import { beforeEach, describe, expect, test } from 'vitest';
import type { Steps } from '../../../src/api/connections/open-request.ts';
import { Kind } from '../../../src/platform/op.ts';
import { Section } from '../../../src/protocol/binary/response.ts';
import {
  acquireOp,
  acquirePending,
  endStub,
  freshToken,
  homeKey,
  lockKey,
  CoordinatorProcess,
  SentRequest,
  sessionOp,
  stubKey,
} from './coordinator-rig.ts';
import {
  a,
  begin,
  clock,
  expectQuiet,
  hold,
  homeSlot,
  isOf,
  gate,
  nameAway,
  once,
  open,
  S,
  slotOf,
  TTL_MS,
} from './session-rig.ts';
import { setLimits } from '../../worker/rig.ts';

beforeEach(() => begin());

describe('a session', () => {
  test('renews and ends all its locks with one request', async () => {
    await open();
    const names = Array.from({ length: 40 }, (_, i) => `lock-${i}`);
    for (const name of names) await hold(name);
    await clock.run(3_000);
    const renewed = a.session(Kind.sessionRenew, S);
    await clock.run(20);
    expect(renewed.results).toMatchObject([{ status: 200, code: undefined, sections: Section.claim }]);
    expect(renewed.results[0].expiresInMs).toBeGreaterThan(TTL_MS - 10);
    await clock.run(4_000);
    expect(names.every((name) => gate.find(lockKey(name)))).toBe(true);
    const ended = a.session(Kind.sessionEnd, S);
    await clock.run(20);
    expect(ended.results).toMatchObject([{ status: 204, sections: 0 }]);
    expect(gate.claims.length + gate.stubs.length + gate.sessions.length).toBe(0);
    for (const kind of [Kind.sessionRenew, Kind.sessionEnd, Kind.sessionGet]) {
      const late = a.session(kind, S);
      await clock.run(20);
      expect(late.results).toMatchObject([{ status: 410, code: 'session_ended' }]);
    }
    expectQuiet(a);
  });

  test('shows its own remaining time, and no internal data', async () => {
    await open();
    await hold('one');
    await clock.run(1_000);
    const got = a.session(Kind.sessionGet, S);
    await clock.run(10);
    expect(got.results).toMatchObject([{ status: 200, sections: Section.claim | Section.labels }]);
    expect(got.results[0].expiresInMs).toBeLessThan(TTL_MS - 1_000);
  });

  test('can still be read between its guaranteed time and its actual end', async () => {
    await open();
    await clock.run(gate.find(homeKey(S))!.promisedUntil - clock.now());
    const got = a.session(Kind.sessionGet, S);
    await clock.run(10);
    expect(got.results).toMatchObject([{ status: 200, expiresInMs: 0 }]);
  });

  test('joins a slot once, and its locks end with it when nobody renews it', async () => {
    await open();
    const token = await hold('one');
    const joins = gate.done[Kind.sessionJoin];
    expect([joins, gate.done[Kind.sessionActivate]]).toEqual([1, 1]);
    expect(a.acquire('one', token, S).results).toEqual([]);
    await clock.run(10);
    expect(gate.done[Kind.sessionJoin]).toBe(joins);
    await clock.run(TTL_MS + 1_000);
    expect(gate.claims.length + gate.stubs.length + gate.sessions.length).toBe(0);
  });

  test('is served by any process', async () => {
    const b = new CoordinatorProcess(gate);
    await open();
    const name = nameAway();
    const token = await hold(name, b);
    expect(await hold(nameAway([name]))).not.toBe(token);
    const again = a.acquire(name, token, S);
    await clock.run(20);
    expect(again.results).toMatchObject([{ status: 200 }]);
    expectQuiet(a, b);
  });

  test('opens only once when the first response is lost, and is reported as new', async () => {
    once(isOf(Kind.sessionOpen), { delayMs: 1, loseResponse: 'unknown' });
    const sent = a.session(Kind.sessionOpen, S, TTL_MS);
    await clock.run(100);
    expect(sent.results).toMatchObject([{ status: 201 }]);
    const again = a.session(Kind.sessionOpen, S, TTL_MS);
    await clock.run(100);
    expect(again.results).toMatchObject([{ status: 200 }]);
  });
});

describe('a keep-alive', () => {
  test('ends the session when an active stub is missing, and lets the other stubs expire as promised', async () => {
    await open();
    const lost = nameAway();
    await hold(lost);
    const other = nameAway([lost]);
    await hold(other);
    endStub(gate, slotOf(lost), S);
    const renewed = a.session(Kind.sessionRenew, S);
    await clock.run(20);
    expect(renewed.results).toMatchObject([{ status: 410, code: 'session_ended' }]);
    expect(gate.sessions.length).toBe(0);
    expect(gate.stubs).toMatchObject([{ slot: slotOf(other), key: stubKey(S) }]);
    expect(a.session(Kind.sessionRenew, S).results).toEqual([]);
    await clock.run(20);
    expect(gate.stubs.length).toBe(1);
  });

  test('ignores a pending slot without a stub', async () => {
    await open();
    gate.inject(sessionOp(Kind.sessionJoin, S), { joinedSlot: slotOf(nameAway()) });
    const renewed = a.session(Kind.sessionRenew, S);
    await clock.run(20);
    expect(renewed.results).toMatchObject([{ status: 200 }]);
  });

  test('returns 503 with the earliest expiry when a slot is unreachable', async () => {
    await open();
    const name = nameAway();
    await hold(name);
    await clock.run(1_000);
    expect(a.session(Kind.sessionRenew, S).results).toEqual([]);
    await clock.run(1_000);
    gate.downUntil[slotOf(name)] = clock.now() + 60_000;
    const stub = gate.stub(slotOf(name), stubKey(S))!;
    const renewed = a.session(Kind.sessionRenew, S);
    await clock.run(3_500);
    expect(renewed.results).toMatchObject([{ status: 503, code: 'shard_unavailable' }]);
    const [{ expiresInMs, sections }] = renewed.results;
    expect(sections).toBe(Section.claim | Section.queue);
    // The response came at the timeout after 2 s, when 2 of the 5 s were left.
    expect(expiresInMs).toBeLessThanOrEqual(stub.promisedUntil - (clock.now() - 1_500));
    expect(expiresInMs).toBeGreaterThan(1_900);
  });

  test('guarantees no time for a slot that this process knows nothing about', async () => {
    await open();
    const name = nameAway();
    await hold(name);
    gate.downUntil[slotOf(name)] = clock.now() + 60_000;
    const b = new CoordinatorProcess(gate);
    const renewed = b.session(Kind.sessionRenew, S);
    await clock.run(3_500);
    expect(renewed.results).toMatchObject([{ code: 'shard_unavailable', expiresInMs: 0 }]);
  });

  test('recovers from a lost response to a stub renewal', async () => {
    await open();
    await hold(nameAway());
    once(isOf(Kind.stubRenew), { delayMs: 1, loseResponse: 'unknown' });
    const renewed = a.session(Kind.sessionRenew, S);
    await clock.run(200);
    expect(renewed.results).toMatchObject([{ status: 200 }]);
    expect(gate.done[Kind.stubRenew]).toBe(2);
  });

  test('enforces the limit on locks per session', async () => {
    await open();
    const name = nameAway();
    await hold(name);
    const second = nameAway([name]);
    const token = await hold(second);
    setLimits({ sessionLocksMax: 2 });
    a.session(Kind.sessionRenew, S);
    await clock.run(20);
    const rejected = a.acquire(nameAway([name, second]), freshToken(), S);
    await clock.run(20);
    expect(rejected.results).toMatchObject([{ status: 429, code: 'quota_exceeded' }]);
    gate.inject(acquireOp(second, token), { kind: Kind.release });
    a.session(Kind.sessionRenew, S);
    await clock.run(20);
    await hold(nameAway([name]));
  });
});

describe('the ops for the stubs wait for admission', () => {
  /** Sends the request for a session with locks in two slots, and returns when its steps wait. */
  async function sendUntilHeld(kind: number) {
    await open();
    const name = nameAway();
    for (const one of [name, nameAway([name])]) await hold(one);
    const held: { count: number; run: (isAdmitted: boolean) => void }[] = [];
    const sent = new SentRequest();
    sent.admitSteps = ({ count }, run) => held.push({ count, run });
    a.sessions.submit(Object.assign(sessionOp(kind, S), { receivedAt: clock.now() }), sent);
    await clock.run(20);
    expect([sent.results, held.map(({ count }) => count), gate.claims.length]).toEqual([[], [2], 2]);
    return { sent, run: held[0].run };
  }

  test.each([
    { isAdmitted: true, status: 200 },
    { isAdmitted: false, status: 503 },
  ])('a keep-alive gets $status if isAdmitted is $isAdmitted', async ({ isAdmitted, status }) => {
    const { sent, run } = await sendUntilHeld(Kind.sessionRenew);
    run(isAdmitted);
    await clock.run(20);
    expect(sent.results).toMatchObject([{ status }]);
  });

  test('an end frees its locks even if they are shed', async () => {
    const { sent, run } = await sendUntilHeld(Kind.sessionEnd);
    run(false);
    await clock.run(20);
    expect([sent.results[0].status, gate.claims.length]).toEqual([204, 0]);
  });
});

describe('the end of a session', () => {
  test('reaches each stub once, however often it is sent', async () => {
    await open();
    await hold(nameAway());
    let stubEnds = 0;
    gate.fate = ({ kind }) => {
      if (kind === Kind.stubEnd) stubEnds++;
      return { delayMs: 1 };
    };
    const ends = [a.session(Kind.sessionEnd, S), a.session(Kind.sessionEnd, S)];
    await clock.run(200);
    expect([ends.map(({ results }) => results[0].status), stubEnds]).toEqual([[204, 410], 1]);
  });

  test('succeeds and reaches all slots even if its response is lost', async () => {
    await open();
    await hold(nameAway());
    once(isOf(Kind.sessionEnd), { delayMs: 1, loseResponse: 'unknown' });
    const ended = a.session(Kind.sessionEnd, S);
    await clock.run(200);
    expect(ended.results).toMatchObject([{ status: 204 }]);
    expect(gate.claims.length + gate.stubs.length).toBe(0);
  });

  test('reaches slots that were joined after it had begun', async () => {
    await open();
    const name = nameAway();
    gate.fate = (op) => {
      // An acquire becomes active right before the end of the session.
      if (op.kind === Kind.sessionEnd) {
        acquirePending(gate, name, S);
        gate.inject(sessionOp(Kind.sessionActivate, S), { joinedSlot: slotOf(name) });
        expect(gate.claims).toHaveLength(1);
        return { delayMs: 1 };
      }
      return { delayMs: 0 };
    };
    const ended = a.session(Kind.sessionEnd, S);
    await clock.run(200);
    expect(ended.results).toMatchObject([{ status: 204 }]);
    expect(gate.claims.length + gate.stubs.length).toBe(0);
  });

  test('is reported when the time is up, and continues in the background', async () => {
    await open();
    const name = nameAway();
    await hold(name);
    gate.downUntil[slotOf(name)] = clock.now() + 2_001;
    const ended = a.session(Kind.sessionEnd, S);
    await clock.run(1_990);
    expect(ended.results).toEqual([]);
    await clock.run(10);
    expect(ended.results).toMatchObject([{ status: 204 }]);
    expect(gate.claims.length).toBe(1);
    await clock.run(20);
    expect(gate.claims.length).toBe(0);
    expectQuiet(a);
  });
});

describe("an acquire's further ops wait for admission as new work", () => {
  /** Sends acquires in the session, whose steps wait until the test runs them. */
  function sendHeld(names: readonly string[]) {
    const held: { steps: Steps; run: (isAdmitted: boolean) => void }[] = [];
    const requests = names.map((name) => {
      const sent = new SentRequest();
      sent.admitSteps = (steps, run) => held.push({ steps, run });
      const op = Object.assign(acquireOp(name, freshToken(), S), { receivedAt: clock.now() });
      return { sent, handle: a.sessions.submit(op, sent)! };
    });
    return { held, requests };
  }

  test('also after it has waited for a widening', async () => {
    await begin(256);
    await open();
    const { held, requests } = sendHeld(Array.from({ length: 60 }, (_, i) => `lock-${i}`));
    await clock.run(100);
    expect([held.length, gate.claims.length]).toEqual([60, 0]);
    expect(held[0].steps).toMatchObject({ part: 'work', count: 2, slot: homeSlot() });
    expect(held[59].steps).toMatchObject({ part: 'work', count: 1, slot: slotOf('lock-59') });
    for (const { run } of held) run(true);
    await clock.run(100);
    for (const { sent } of requests) expect(sent.results).toMatchObject([{ status: 201 }]);
    expectQuiet(a);
  });

  test('and are not sent if it was cancelled meanwhile', async () => {
    await open();
    const { held, requests } = sendHeld(['lock']);
    requests[0].handle.cancel();
    held[0].run(true);
    await clock.run(20);
    expect([requests[0].sent.results, gate.claims]).toMatchObject([[{ code: 'cancelled' }], []]);
    expectQuiet(a);
  });
});
