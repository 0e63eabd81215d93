/** Sessions that use many slots, with the real worker behind a gate. */
import { beforeEach, expect, it } from 'vitest';
import { LIMITS } from '../../../src/platform/limits.ts';
import { Kind, KindFlag, type Op } from '../../../src/platform/op.ts';
import { acquireOp, CoordinatorProcess, endStub, freshToken, type Result } from './coordinator-rig.ts';
import {
  a,
  begin,
  clock,
  expectQuiet,
  gate,
  hold,
  nameAway,
  open,
  S,
  slotOf,
  TTL_MS,
} from './session-rig.ts';

const SLOTS = 64;
const TOMBSTONE_MS = 4_000;

/** One lock name for each slot. */
let names: string[];
let sent: number[];

beforeEach(async () => {
  await begin(SLOTS);
  await open();
  names = [];
  for (let i = 0; names.filter(Boolean).length < SLOTS; i++) names[slotOf(`n${i}`)] = `n${i}`;
  watch();
});

function watch(fate: typeof gate.fate = () => ({ delayMs: 1 })): void {
  sent = [];
  gate.fate = (op) => {
    sent.push(op.kind);
    return fate(op);
  };
}

async function holdAll(count: number): Promise<string[]> {
  const tokens: string[] = [];
  for (const name of names.slice(0, count)) tokens.push(await hold(name));
  return tokens;
}

async function ask(kind: number, process = a, ms = 30): Promise<Result> {
  const { results } = process.session(kind, S);
  await clock.run(ms);
  expect(results).toHaveLength(1);
  return results[0];
}

function release(name: string, token: string): void {
  gate.inject(acquireOp(name, token), { kind: Kind.release });
}

it('acquires with one op, also in a slot that is new to the session', async () => {
  await holdAll(LIMITS.narrowSessionSlotsMax + 1);
  watch();
  for (const name of names.slice(40, 43)) await hold(name);
  expect(sent).toEqual([Kind.acquire, Kind.acquire, Kind.acquire]);
  expectQuiet(a);
});

it('joins only a few slots one by one when many acquires arrive at once', async () => {
  const all = names.map((name) => a.acquire(name, freshToken(), S));
  await clock.run(50);
  expect(all.map(({ results }) => results[0].status)).toEqual(names.map(() => 201));
  expect(gate.done[Kind.sessionJoin]).toBe(LIMITS.narrowSessionSlotsMax + 1);
});

it('keeps all locks alive with three ops, through any process, and lets them expire', async () => {
  await holdAll(SLOTS);
  for (let i = 0; i < 6; i++) {
    await clock.run(TTL_MS / 2);
    watch();
    const sentAt = clock.now();
    const { status, waitedMs, expiresInMs } = await ask(Kind.sessionRenew, new CoordinatorProcess(gate));
    expect([status, sent]).toEqual([200, [Kind.sessionRenew, Kind.stubRenew, Kind.sessionRenew]]);
    const promises = gate.claims.map(({ promisedUntil }) => promisedUntil);
    expect(promises).toHaveLength(SLOTS);
    expect(Math.min(...promises)).toBeGreaterThanOrEqual(sentAt + waitedMs + expiresInMs);
    expect(expiresInMs).toBeGreaterThan(TTL_MS - 30);
  }
  await clock.run(TTL_MS + 200);
  expect([gate.claims, gate.stubs, gate.sessions]).toEqual([[], [], []]);
});

it('removes empty stubs at the next keep-alive, and creates them again at once', async () => {
  const tokens = await holdAll(SLOTS);
  for (const [i, token] of tokens.entries()) if (i > 0) release(names[i], token);
  expect(await ask(Kind.sessionRenew, a, 100)).toMatchObject({ status: 200 });
  expect(gate.stubs).toHaveLength(1);
  await hold(names[1]);
  expect(await ask(Kind.sessionRenew)).toMatchObject({ status: 200 });
  expect(gate.claims).toHaveLength(2);
});

it('ends all locks with one op, and then rejects acquires through a process that has not noticed', async () => {
  await holdAll(40);
  watch();
  expect(await ask(Kind.sessionEnd, new CoordinatorProcess(gate))).toMatchObject({ status: 204 });
  expect(sent).toEqual([Kind.sessionGet, Kind.sessionEnd, Kind.stubEnd]);
  const late = a.acquire(names[50], freshToken(), S);
  await clock.run(30);
  expect(late.results).toMatchObject([{ code: 'session_ended' }]);
  expect([gate.claims, gate.stubs]).toEqual([[], []]);
});

it('asks again for the slots that a response has not covered', async () => {
  await holdAll(40);
  gate.rewrite = (kind, response) => {
    if (kind === Kind.stubRenew && sent.length === 2) response.fill(0, response.length - 62);
  };
  watch();
  expect(await ask(Kind.sessionRenew)).toMatchObject({ status: 200 });
  expect(sent).toEqual([Kind.sessionRenew, Kind.stubRenew, Kind.stubRenew, Kind.sessionRenew]);
});

it('ends when a term reports lost locks', async () => {
  await holdAll(40);
  // The flag precedes the 64 bytes with the slots, and the empty list of forced claims follows them.
  gate.rewrite = (kind, response) => {
    if (kind === Kind.stubRenew) response[response.length - 67] = 1;
  };
  expect(await ask(Kind.sessionRenew)).toMatchObject({ code: 'session_ended' });
  expect(gate.sessions).toEqual([]);
});

it('does not outlive locks that its keep-alives cannot reach', async () => {
  await holdAll(40);
  watch((op) => (op.kind === Kind.stubRenew ? { delayMs: 1, reject: 'moving' } : { delayMs: 1 }));
  const statuses: number[] = [];
  for (let i = 0; i < 4; i++) statuses.push((await ask(Kind.sessionRenew, a, 2_100)).status);
  expect(statuses).toEqual([503, 503, 503, 410]);
});

it('is not widened after it has lost a lock', async () => {
  const lost = nameAway();
  await hold(lost);
  endStub(gate, slotOf(lost), S);
  // Long enough for the slot to forget the stub.
  const isLost = (op: Op): boolean => op.kind === Kind.stubRenew && op.slot === slotOf(lost);
  watch((op) => (isLost(op) ? { delayMs: 1, reject: 'moving' } : { delayMs: 1 }));
  await ask(Kind.sessionRenew, a, TOMBSTONE_MS + 100);
  watch();
  for (const name of names.filter((name) => slotOf(name) !== slotOf(lost)).slice(0, 20)) await hold(name);
  expect(await ask(Kind.sessionRenew)).toMatchObject({ code: 'session_ended' });
});

it('survives a keep-alive that has read its slots before it was widened', async () => {
  const [token] = await holdAll(LIMITS.narrowSessionSlotsMax);
  release(names[0], token);
  const isSlow = (op: Op): boolean => op.kind === Kind.stubRenew && op.receivedAt === sentAt && op.slot === 0;
  // The retry of this op comes after the widening has removed the empty stub.
  watch((op) =>
    isSlow(op) && clock.now() < sentAt + 300 ? { delayMs: 1, reject: 'moving' } : { delayMs: 1 },
  );
  const sentAt = clock.now();
  const { results } = new CoordinatorProcess(gate).session(Kind.sessionRenew, S);
  await clock.run(10);
  await hold(names[40]);
  await clock.run(1_500);
  expect(gate.stubs.map(({ slot }) => slot)).not.toContain(0);
  expect(results).toMatchObject([{ status: 200 }]);
});

it('joins after all if a term is not open, for a lock and for an atomic batch', async () => {
  await holdAll(20);
  gate.around = (op, decide) => {
    op.flags &= op.kind === Kind.stubRenew ? ~KindFlag.opensPlace.bit : 0xff;
    decide();
  };
  await ask(Kind.sessionRenew);
  await hold(names[30]);
  const batch = a.batch(names.slice(40, 42).map((name) => acquireOp(name, freshToken(), S)));
  await clock.run(50);
  expect(batch.results).toMatchObject([{ held: [{ status: 201 }, { status: 201 }] }]);
  await clock.run(TTL_MS / 2);
  await ask(Kind.sessionRenew);
  await clock.run(TTL_MS - 100);
  expect(gate.claims).toHaveLength(23);
});

it('does not resend an acquire after a widening has found that the session has ended', async () => {
  const b = new CoordinatorProcess(gate);
  await holdAll(LIMITS.narrowSessionSlotsMax);
  for (const name of names.slice(20, 40)) await hold(name, b);
  await ask(Kind.sessionRenew);
  await ask(Kind.sessionEnd, b);
  watch();
  const { results } = a.acquire(names[50], freshToken(), S);
  await clock.run(50);
  expect(results).toMatchObject([{ code: 'session_ended' }]);
  expect(sent).toEqual([Kind.acquire, Kind.sessionGet, Kind.sessionJoin]);
  expectQuiet(a, b);
});
