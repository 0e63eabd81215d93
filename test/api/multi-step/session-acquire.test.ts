import { beforeEach, describe, expect, test } from 'vitest';
import { SessionName } from '../../../src/api/multi-step/sessions/session-name.ts';
import { Kind, KindFlag, Op } from '../../../src/platform/op.ts';
import { Section } from '../../../src/protocol/binary/response.ts';
import {
  acquireOp,
  acquirePending,
  endHome,
  endStub,
  freshToken,
  homeKey,
  sessionOp,
} from './coordinator-rig.ts';
import type { Fate } from '../rig/fate.ts';
import {
  a,
  begin,
  clock,
  expectQuiet,
  hold,
  homeSlot,
  gate,
  nameAway,
  open,
  S,
  slotOf,
  TTL_MS,
} from './session-rig.ts';
import type { Responder } from '../../../src/api/connections/open-request.ts';

beforeEach(() => begin());

describe('an acquire in a session', () => {
  test.each([
    ['an ended one', () => {}],
    ['one that ends between join and activation', () => open()],
  ])('%s: session_ended, and nothing is left', async (what, begin) => {
    await begin();
    const sent = a.acquire(nameAway(), freshToken(), S);
    if (what !== 'an ended one') gate.fate = (op) => endOn(op, Kind.acquire);
    await clock.run(20);
    expect(sent.results).toMatchObject([{ status: 410, code: 'session_ended' }]);
    expect(gate.claims.length + gate.stubs.length).toBe(0);
    expectQuiet(a);
  });

  test('joins again when the cached stub is gone', async () => {
    await open();
    const name = nameAway();
    await hold(name);
    // The session is gone, and another process opens one with the same id.
    await gate.start();
    gate.inject(sessionOp(Kind.sessionOpen, S, TTL_MS));
    await hold(name);
    expect(gate.done[Kind.sessionJoin]).toBe(2);
  });

  test('fails temporarily after the end of a stub that the home did not know as active', async () => {
    await open();
    const name = nameAway();
    leaveStubBehind(name);
    const early = a.acquire(name, freshToken(), S);
    await clock.run(20);
    expect(early.results).toMatchObject([{ status: 503, code: 'shard_unavailable' }]);
    expect(early.results[0].sections & Section.detail).toBe(Section.detail);
    await clock.run(3_900);
    a.session(Kind.sessionRenew, S);
    await clock.run(200);
    await hold(name);
  });

  test('reports session_ended when the session ended together with such a stub', async () => {
    await open();
    const name = nameAway();
    leaveStubBehind(name);
    gate.fate = (op) => endOn(op, Kind.acquire);
    const sent = a.acquire(name, freshToken(), S);
    await clock.run(20);
    expect(sent.results).toMatchObject([{ status: 410, code: 'session_ended' }]);
  });

  test('reports session_ended when a stub that the home knows as active is gone', async () => {
    await open();
    const name = nameAway();
    await hold(name);
    endStub(gate, slotOf(name), S);
    const sent = a.acquire(name, freshToken(), S);
    await clock.run(20);
    expect(sent.results).toMatchObject([{ status: 410, code: 'session_ended' }]);
  });

  test('has no effect when its home is unreachable', async () => {
    await open();
    gate.fate = (op) => ({ delayMs: 1, drop: op.kind === Kind.sessionJoin });
    const sent = a.acquire(nameAway(), freshToken(), S);
    await clock.run(3_500);
    expect(sent.results).toMatchObject([{ status: 503, code: 'shard_unavailable' }]);
    expect(gate.done[Kind.acquire]).toBe(0);
  });

  test('has an unknown outcome when activation fails, and a retry completes it', async () => {
    await open();
    const name = nameAway();
    const token = freshToken();
    gate.fate = (op) => {
      if (op.kind === Kind.acquire) gate.downUntil[homeSlot()] = clock.now() + 2_500;
      return { delayMs: 1 };
    };
    const sent = a.acquire(name, token, S);
    await clock.run(2_600);
    expect(sent.results).toMatchObject([{ status: 504, code: 'outcome_unknown' }]);
    gate.fate = () => ({ delayMs: 1 });
    const again = a.acquire(name, token, S);
    await clock.run(20);
    expect(again.results).toMatchObject([{ status: 200 }]);
    expect(gate.find(homeKey(S))!.slots().get(slotOf(name))).toBe(true);
  });

  test('counts the time of its last step', async () => {
    await open();
    gate.fate = (op) => ({ delayMs: op.kind === Kind.sessionActivate ? 700 : 1 });
    const sent = a.acquire(nameAway(), freshToken(), S);
    await clock.run(2_000);
    const [{ status, waitedMs, expiresInMs }] = sent.results;
    expect(status).toBe(201);
    expect(waitedMs).toBeGreaterThan(1_000);
    expect(waitedMs + expiresInMs).toBeLessThanOrEqual(TTL_MS + 2);
    expect(waitedMs + expiresInMs).toBeGreaterThan(TTL_MS - 2);
  });

  test('passes a rejection on', async () => {
    await open();
    const name = nameAway();
    await hold(name);
    const sent = a.acquire(name, freshToken(), S);
    await clock.run(20);
    expect(sent.results).toMatchObject([{ status: 409, code: 'lock_held' }]);
  });
});

describe('a wait in a session', () => {
  /** The steps of the last wait. */
  let steps: string[];
  let waits: Responder;
  let waiting: Op;

  beforeEach(async () => {
    // `serve` sends the op long after it was received.
    gate.requestTimeoutMs = 600_000;
    await gate.start();
    steps = [];
    a.waits = {
      submit(op, target) {
        const { waitMs, flags, ttlMs, namespaceLength } = op;
        steps.push(`${waitMs} ${(flags & KindFlag.newStub.bit) !== 0} ${ttlMs} ${namespaceLength}`);
        waits = target;
        waiting = Object.assign(new Op(), op, { bytes: op.bytes.slice(), waitMs: 0 });
        return { cancel: () => steps.push('cancel'), leave: () => steps.push('leave') };
      },
    };
    await open();
  });

  /** Completes the wait with the result that an acquire without waiting would get now. */
  async function serve(name: string): Promise<void> {
    const reject = (): void => {};
    gate.submit(waiting, slotOf(name), { responses: (_, ...response) => waits.final(...response), reject });
    await clock.run(20);
  }

  test('is queued after the join, and reported after the activation', async () => {
    const name = nameAway();
    const sent = a.acquire(name, freshToken(), S, 60_000);
    await clock.run(20);
    expect(steps).toEqual([`60000 true ${TTL_MS} 3`]);
    await clock.run(2_000);
    gate.fate = (op) => ({ delayMs: op.kind === Kind.sessionActivate ? 1_500 : 1 });
    await serve(name);
    expect(sent.results).toEqual([]);
    await clock.run(2_300);
    const [{ status, waitedMs, expiresInMs }] = sent.results;
    expect(status).toBe(201);
    expect(waitedMs).toBeGreaterThan(4_000);
    expect(expiresInMs).toBeGreaterThan(TTL_MS - 2_400);
    expect(expiresInMs).toBeLessThanOrEqual(TTL_MS - 2_250);
    expectQuiet(a);
  });

  test('passes on its result when it ends without the lock', async () => {
    const sent = a.acquire(nameAway(), freshToken(), S, 60_000);
    await clock.run(20);
    waits.rejected('wait_timeout');
    expect(sent.results).toMatchObject([{ status: 409, code: 'wait_timeout' }]);
  });

  test('is rolled back when the session ended meanwhile', async () => {
    const name = nameAway();
    const sent = a.acquire(name, freshToken(), S, 60_000);
    await clock.run(20);
    endHome(gate, S);
    await serve(name);
    expect(sent.results).toMatchObject([{ status: 410, code: 'session_ended' }]);
    expect(gate.claims.length + gate.stubs.length).toBe(0);
  });

  test('is cancelled before and after the join', async () => {
    const early = a.acquire(nameAway(), freshToken(), S, 60_000);
    early.handle!.cancel();
    expect(early.results).toEqual([]);
    await clock.run(20);
    expect(early.results).toMatchObject([{ code: 'cancelled' }]);
    expect(steps).toEqual([]);
    const late = a.acquire(nameAway(), freshToken(), S, 60_000);
    await clock.run(20);
    late.handle!.cancel();
    waits.rejected('cancelled');
    expect(late.results).toMatchObject([{ code: 'cancelled' }]);
    expect(steps.slice(1)).toEqual(['cancel']);
  });

  test.each([
    ['cancel', [{ code: 'cancelled' }]],
    ['leave', []],
  ] as const)('is not sent again after %s, if its slot turns out to have no stub', async (end, results) => {
    const name = nameAway();
    a.known.widened(SessionName.ofClaim(acquireOp(name, freshToken(), S)));
    const sent = a.acquire(name, freshToken(), S, 60_000);
    sent.handle![end]();
    await serve(name);
    expect(steps.slice(1)).toEqual([end]);
    expect(sent.results).toMatchObject(results);
    expectQuiet(a);
  });

  test('activates its slot if the grant comes before the cancellation', async () => {
    const name = nameAway();
    const sent = a.acquire(name, freshToken(), S, 60_000);
    await clock.run(20);
    sent.handle!.cancel();
    await serve(name);
    expect(sent.results).toMatchObject([{ status: 201 }]);
    expect(gate.done[Kind.sessionActivate]).toBe(1);
  });

  test('ends with its client', async () => {
    const early = a.acquire(nameAway(), freshToken(), S, 60_000);
    early.handle!.leave();
    const late = a.acquire(nameAway(), freshToken(), S, 60_000);
    await clock.run(20);
    late.handle!.leave();
    waits.rejected('cancelled');
    await clock.run(20);
    expect(steps.slice(1)).toEqual(['leave']);
    expect([...early.results, ...late.results]).toEqual([]);
    expectQuiet(a);
  });
});

/** Ends the session right before the first op of `kind` is executed. */
function endOn(op: Op, kind: number): Fate {
  if (op.kind === kind) endHome(gate, S);
  return { delayMs: 1 };
}

/** Leaves an ended stub, like an acquire that was never activated and whose slot got no keep-alive. */
function leaveStubBehind(name: string): void {
  acquirePending(gate, name, S);
  endStub(gate, slotOf(name), S);
}
