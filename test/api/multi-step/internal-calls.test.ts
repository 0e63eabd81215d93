import { beforeEach, describe, expect, test } from 'vitest';
import { RetryOn, InternalCalls, type Reply } from '../../../src/api/multi-step/internal-calls.ts';
import { Connections } from '../../../src/api/connections/connections.ts';
import { OwnerMap } from '../../../src/cluster/routing/owner-map.ts';
import { CODES, codeOfWire, type ErrorCode } from '../../../src/platform/errors.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import { Kind, type Op } from '../../../src/platform/op.ts';
import { OpResponse, ResponseBytes, writeResponse } from '../../../src/protocol/binary/response.ts';
import { sessionOp } from './coordinator-rig.ts';
import { SteppedClock } from '../rig/stepped-clock.ts';

const TIMEOUT_MS = 2_000;

interface Sent {
  readonly connection: number;
  readonly id: number;
  readonly slot: number;
  readonly at: number;
  readonly key: string;
}

let clock: SteppedClock;
let connections: Connections;
let calls: InternalCalls;
/** The attempts, in order. */
let sent: Sent[];
/** Results of the call: error codes, '' = success, with `!` if an earlier attempt may have taken effect. */
let results: string[];
/** Rejects ops at once with this code, as routing does. */
let rejectWith: ErrorCode | undefined;

beforeEach(() => {
  clock = new SteppedClock();
  connections = new Connections((run) => void clock.after(0, run));
  sent = [];
  results = [];
  rejectWith = undefined;
  calls = new InternalCalls({
    connections,
    clock,
    requestTimeoutMs: TIMEOUT_MS,
    slots: {
      slotOfKey: () => 7,
      submitAt(op, slot) {
        const { connection, id } = op;
        const key = Buffer.from(op.bytes.subarray(op.keyAt, op.keyAt + op.keyLength)).toString('latin1');
        sent.push({ connection, id, slot, at: clock.now(), key });
        if (rejectWith !== undefined) connections.reject(connection, id, rejectWith);
      },
      placeAround: () => ({ first: 0, last: 7 }),
      map: new OwnerMap(8, [], ''),
    },
  });
});

function call(retryOn: RetryOn, slot?: number): void {
  const op: Op = sessionOp(Kind.sessionRenew, 'some-session-id-0123456789');
  op.receivedAt = clock.now();
  const done = ({ response, retried }: Reply): void => {
    results.push((codeOfWire(response.code) ?? '') + (retried ? '!' : ''));
  };
  if (slot === undefined) calls.call(op, retryOn, done);
  else calls.callAt(slot, op, retryOn, done);
  op.bytes.fill(0);
}

function respond({ connection, id }: Sent, code?: ErrorCode, status = 200): void {
  const one = new OpResponse();
  one.id = id;
  one.status = code === undefined ? status : CODES[code].status;
  one.code = code === undefined ? 0 : CODES[code].wire;
  const out = new ResponseBytes();
  writeResponse(out, one);
  connections.deliver(connection, out, 0, out.length);
}

const last = (): Sent => sent.at(-1)!;

function expectSettled(): void {
  expect(calls.size).toBe(0);
  expect(connections.open).toBe(0);
}

describe('a call', () => {
  test('goes to the slot of its key, or to an explicit slot', () => {
    call(RetryOn.never);
    call(RetryOn.never, 12);
    expect(sent.map(({ slot }) => slot)).toEqual([7, 12]);
    expect(sent[0].id).not.toBe(sent[1].id);
    expect(connections.open).toBe(2);
    respond(sent[1]);
    respond(sent[0], 'session_ended');
    respond(sent[0]);
    expect(results).toEqual(['', 'session_ended']);
    expectSettled();
  });

  test('is not completed by an interim response', () => {
    call(RetryOn.never);
    respond(last(), undefined, 100);
    expect(results).toEqual([]);
    respond(last());
    expect(results).toEqual(['']);
  });

  test('never completes synchronously', () => {
    rejectWith = 'overloaded';
    call(RetryOn.unknown);
    expect(results).toEqual([]);
    clock.advance(0);
    expect(results).toEqual(['overloaded']);
    expectSettled();
  });

  test.each([
    [RetryOn.never, []],
    [RetryOn.unserved, ['moving', 'shard_unavailable']],
    [RetryOn.unknown, ['moving', 'shard_unavailable', 'outcome_unknown']],
    [RetryOn.shed, ['moving', 'shard_unavailable', 'outcome_unknown', 'overloaded']],
  ] as const)('at level %d is sent again after %s', (again, codes) => {
    const faults = [
      'moving',
      'shard_unavailable',
      'outcome_unknown',
      'overloaded',
      'internal',
      'lock_held',
    ] as const;
    for (const code of faults) {
      const before = sent.length;
      call(again);
      respond(last(), code);
      clock.advance(LIMITS.resumeMs);
      const isAgain = (codes as readonly string[]).includes(code);
      expect(sent.length - before).toBe(isAgain ? 2 : 1);
      if (isAgain) {
        expect(last().key).toBe(sent[before].key);
        respond(last());
      }
      expect(results.pop()).toBe(!isAgain ? code : code === 'outcome_unknown' ? '!' : '');
    }
    expectSettled();
  });

  test('is retried with backoff until its time is up', () => {
    call(RetryOn.unserved);
    for (let ms = 0; ms < TIMEOUT_MS && results.length === 0; ms += 10) {
      if (last().at === clock.now()) respond(last(), 'moving');
      clock.advance(10);
    }
    const waits = sent.slice(1).map(({ at }, i) => at - sent[i].at);
    expect(waits.slice(0, 5)).toEqual([20, 40, 80, 160, 320]);
    expect(Math.max(...waits)).toBe(LIMITS.resumeMsMax);
    expect(last().at - sent[0].at).toBeLessThan(TIMEOUT_MS);
    expect(results).toEqual(['moving']);
    expectSettled();
  });

  test('keeps an unknown outcome if all retries fail', () => {
    call(RetryOn.unknown);
    respond(last(), 'outcome_unknown');
    clock.advance(LIMITS.resumeMs);
    // A late response to an attempt that was given up.
    respond(sent[0]);
    expect(results).toEqual([]);
    clock.advance(TIMEOUT_MS - LIMITS.resumeMs - 5);
    respond(last(), 'moving');
    expect(results).toEqual(['outcome_unknown!']);
    expectSettled();
  });

  test('has an unknown outcome if a stuck worker does not respond', () => {
    call(RetryOn.shed);
    clock.advance(TIMEOUT_MS + 500);
    connections.sweep(clock.now(), clock.now() - TIMEOUT_MS - 1_000);
    expect(results).toEqual([]);
    clock.advance(600);
    connections.sweep(clock.now(), clock.now() - TIMEOUT_MS - 1_000);
    expect(results).toEqual(['outcome_unknown']);
    respond(last());
    expect(results).toHaveLength(1);
    expectSettled();
  });

  test('ends at shutdown, after which new calls fail', () => {
    call(RetryOn.shed);
    call(RetryOn.shed);
    respond(last(), 'moving');
    connections.shutDown();
    expect(results).toEqual(['outcome_unknown', 'outcome_unknown']);
    call(RetryOn.shed);
    expect(calls.full(1)).toBe(true);
    clock.advance(1_000);
    expect(results.slice(2)).toEqual(['draining']);
    expect(sent).toHaveLength(2);
    expectSettled();
  });
});
