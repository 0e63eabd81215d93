import { beforeEach, describe, expect, test } from 'vitest';
import { LIMITS } from '../../../src/platform/limits.ts';
import { Kind, KindFlag, OpFlag } from '../../../src/platform/op.ts';
import { StandingRig, TIMEOUT_MS, RecordingClient } from './waits-rig.ts';

let rig: StandingRig;

beforeEach(() => {
  rig = new StandingRig();
});

/** Expects that nothing of the request is left anywhere. */
function expectOver(): void {
  expect([rig.waits.size, rig.connections.open]).toEqual([0, 0]);
}

test('a wait reports its position and then its grant, with the total time waited', () => {
  const client = rig.wait(60_000);
  expect(rig.sent).toMatchObject([{ kind: Kind.acquire, waitMs: 60_000, flags: 0, receivedAt: 0 }]);
  expect(rig.last.attempt).toBe(rig.last.id);
  expect(rig.connections.open).toBe(1);
  rig.queued(rig.last, 3);
  rig.queued(rig.last, 2);
  rig.grants(rig.last, 201, 777);
  expect(client.words).toEqual(['queued 3', 'queued 2', 'final 201']);
  expect(client.last).toMatchObject({ waitedMs: 777, fencingToken: 9, expiresInMs: 5_000 });
  expectOver();
});

test('a free lock, a mismatch and a full queue are passed on as the worker reports them', () => {
  for (const [status, code] of [
    [200, undefined],
    [409, 'wait_timeout'],
    [422, 'idempotency_mismatch'],
    [429, 'queue_full'],
    [503, 'overloaded'],
  ] as const) {
    const client = rig.wait(1_000);
    if (code === undefined) rig.grants(rig.last, status);
    else rig.fails(rig.last, code);
    expect(client.words).toEqual([`final ${status}${code === undefined ? '' : ` ${code}`}`]);
  }
  expectOver();
});

describe('a wait whose owner is lost', () => {
  test('is resent after a delay, to the same slot, under a new id, for its remaining time', () => {
    const client = rig.wait(60_000, { mode: 2, limit: 5, flags: OpFlag.full | OpFlag.events, origin: 12 });
    const [first] = rig.sent;
    rig.queued(first, 4);
    rig.pass(500);
    rig.fails(first, 'moving');
    expect(rig.sent.length).toBe(1);
    rig.pass(LIMITS.resumeMs);
    const second = rig.last;
    expect(second).toMatchObject({
      kind: Kind.acquire,
      slot: first.slot,
      key: first.key,
      token: first.token,
      principal: 'pal',
      flags: OpFlag.full | OpFlag.events | KindFlag.resumed.bit,
      waitMs: 60_000 - 500 - LIMITS.resumeMs,
      receivedAt: 500 + LIMITS.resumeMs,
      fields: { mode: 2, limit: 5, origin: 12 },
    });
    expect(second.id).not.toBe(first.id);
    expect(second.attempt).toBe(second.id);
    rig.queued(second, 4);
    rig.grants(second, 201, 100);
    expect(client.words).toEqual(['queued 4', 'queued 4', 'final 201']);
    // The time before this attempt counts, too.
    expect(client.last?.waitedMs).toBe(100 + 500 + LIMITS.resumeMs);
    expectOver();
  });

  test('ignores late responses to an earlier attempt', () => {
    const client = rig.wait(60_000);
    const [first] = rig.sent;
    rig.fails(first, 'outcome_unknown');
    rig.pass(LIMITS.resumeMs);
    const second = rig.last;
    for (const stray of [
      () => rig.queued(first),
      () => rig.grants(first),
      () => rig.fails(first, 'cancelled'),
    ]) {
      stray();
      expect(client.words).toEqual([]);
    }
    rig.grants(second, 200, 5);
    // The first attempt had acquired the lock. For the client this is a new claim, not a retry.
    expect(client.words).toEqual(['final 201']);
    rig.grants(second);
    rig.grants(first);
    expect(client.words).toEqual(['final 201']);
    expectOver();
  });

  test('backs off while it fails, and resets the delay once it is queued', () => {
    rig.wait(60_000);
    const gaps: number[] = [];
    for (let i = 0; i < 8; i++) {
      const at = rig.clock.now();
      const { length } = rig.sent;
      rig.fails(rig.last, i % 2 === 0 ? 'moving' : 'shard_unavailable');
      while (rig.sent.length === length) rig.pass(LIMITS.resumeMs);
      gaps.push(rig.clock.now() - at);
    }
    expect(gaps).toEqual([20, 40, 80, 160, 320, 500, 500, 500]);
    rig.queued(rig.last);
    rig.fails(rig.last, 'moving');
    const { length } = rig.sent;
    rig.pass(LIMITS.resumeMs);
    expect(rig.sent.length).toBe(length + 1);
  });

  test.each([
    ['moving', true, 'wait_timeout'],
    // The wait was never in a queue, so the reason is more useful than wait_timeout.
    ['moving', false, 'moving'],
    ['shard_unavailable', false, 'shard_unavailable'],
    ['outcome_unknown', true, 'outcome_unknown'],
    ['outcome_unknown', false, 'outcome_unknown'],
  ] as const)('is retried until its time is up: %s, was queued: %s', (code, wasQueued, last) => {
    const client = rig.wait(100);
    if (wasQueued) rig.queued(rig.last);
    while (client.finals.length === 0) {
      rig.fails(rig.last, code);
      rig.pass(LIMITS.resumeMs);
    }
    expect(client.finals).toEqual([`rejected ${last}`]);
    expect(rig.clock.now()).toBeGreaterThanOrEqual(100);
    expect(rig.clock.now()).toBeLessThanOrEqual(140);
    expectOver();
  });

  test('holds nothing once it is queued again, which settles an earlier unknown outcome', () => {
    const client = rig.wait(200);
    rig.fails(rig.last, 'outcome_unknown');
    rig.pass(LIMITS.resumeMs);
    rig.queued(rig.last);
    rig.fails(rig.last, 'moving');
    rig.pass(300);
    rig.fails(rig.last, 'moving');
    expect(client.finals).toEqual(['rejected wait_timeout']);
  });

  test('treats overloaded as final only on the first attempt', () => {
    rig.rejecting = 'overloaded';
    expect(rig.wait(1_000).words).toEqual(['rejected overloaded']);
    rig.rejecting = undefined;
    const client = rig.wait(10_000);
    rig.fails(rig.last, 'moving');
    rig.pass(LIMITS.resumeMs);
    rig.fails(rig.last, 'overloaded');
    rig.pass(200);
    rig.grants(rig.last);
    expect(client.words).toEqual(['final 201']);
    expectOver();
  });
});

describe('a wait that gets no response', () => {
  test('counts as unknown after the request timeout, and is resent', () => {
    const client = rig.wait(60_000);
    const { length } = rig.sent;
    rig.pass(TIMEOUT_MS + 2_000);
    expect(rig.sent.length).toBe(length + 1);
    expect(rig.last.flags).toBe(KindFlag.resumed.bit);
    rig.grants(rig.last);
    expect(client.words).toEqual(['final 201']);
  });

  test('once queued, stays open until shortly after its time is up', () => {
    const client = rig.wait(10_000);
    rig.queued(rig.last);
    rig.pass(10_000 + TIMEOUT_MS);
    expect([client.finals, rig.sent.length]).toEqual([[], 1]);
    rig.pass(2_000);
    expect(client.finals).toEqual(['rejected outcome_unknown']);
    rig.grants(rig.last);
    expect(client.finals.length).toBe(1);
    expectOver();
  });
});

test('requests over the limit are rejected without effect', () => {
  const small = new StandingRig();
  const full = small.connections;
  full.open = LIMITS.processRequestsMax;
  expect(small.wait(1_000).handle).toBeUndefined();
  expect([small.sent.length, small.waits.size, full.open]).toEqual([0, 0, LIMITS.processRequestsMax]);
});

test('no responder is called before submit has returned its handle', () => {
  rig.rejecting = 'queue_full';
  const early: string[] = [];
  class Early extends RecordingClient {
    override rejected(code: 'queue_full'): void {
      early.push(this.handle === undefined ? 'too early' : code);
    }
  }
  const target = new Early();
  const op = Object.assign(rig.newOp(), { kind: Kind.acquire, waitMs: 5 });
  target.handle = rig.waits.submit(op, target);
  rig.endTurn();
  expect(early).toEqual(['queue_full']);
});

describe('watches', () => {
  test('last indefinitely, and restart with the current state', () => {
    const client = rig.watch();
    rig.changed(rig.last, 5);
    rig.changed(rig.last, 8);
    rig.pass(120_000, 500);
    expect(client.words).toEqual(['changed', 'changed']);
    rig.fails(rig.last, 'outcome_unknown');
    for (let i = 0; i < 50; i++) {
      rig.pass(LIMITS.resumeMsMax);
      rig.fails(rig.last, 'moving');
    }
    rig.pass(LIMITS.resumeMsMax);
    expect(rig.last).toMatchObject({ kind: Kind.watch, flags: KindFlag.resumed.bit });
    expect(client.finals).toEqual([]);
    rig.changed(rig.last, 9);
    expect([client.words.length, client.last?.revision]).toEqual([3, 9]);
  });

  test('report no duplicate or older state when they are resumed', () => {
    const client = rig.watch();
    rig.changed(rig.last, 5);
    rig.fails(rig.last, 'moving');
    rig.pass(LIMITS.resumeMs);
    for (const revision of [5, 4, 6, 5, 7]) rig.changed(rig.last, revision);
    expect(client.words.length).toBe(3);
    expect(client.last?.revision).toBe(7);
  });

  test.each(['moving', 'outcome_unknown'] as const)(
    'that were never registered end after the request timeout: %s',
    (code) => {
      const client = rig.watch();
      while (client.finals.length === 0) {
        rig.fails(rig.last, code);
        rig.pass(LIMITS.resumeMs);
      }
      // Watches change nothing, so their outcome is never unknown.
      expect(client.finals).toEqual([`rejected ${code === 'moving' ? 'moving' : 'shard_unavailable'}`]);
      expect(rig.clock.now()).toBeLessThan(TIMEOUT_MS + 600);
      expectOver();
    },
  );
});
