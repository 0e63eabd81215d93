/** Waits and watches that end early: by a cancellation, a disconnect, or the shutdown of the process. */
import { beforeEach, describe, expect, test } from 'vitest';
import { LIMITS } from '../../../src/platform/limits.ts';
import { Kind, KindFlag, OpFlag } from '../../../src/platform/op.ts';
import { type Sent, StandingRig, TIMEOUT_MS, type RecordingClient } from './waits-rig.ts';

let rig: StandingRig;

beforeEach(() => {
  rig = new StandingRig();
});

function expectOver(): void {
  expect([rig.waits.size, rig.connections.open]).toEqual([0, 0]);
}

/** A queued wait, and the op that was sent for it. */
function waiting(): [RecordingClient, Sent] {
  const client = rig.wait(60_000);
  rig.queued(rig.last);
  return [client, rig.last];
}

describe('a client cancels its wait', () => {
  test("the cancellation names the wait, and the worker's response is passed on", () => {
    const [client, wait] = waiting();
    client.handle!.cancel();
    const cancel = rig.last;
    expect(cancel).toMatchObject({
      kind: Kind.cancel,
      connection: wait.connection,
      attempt: wait.attempt,
      key: wait.key,
      token: wait.token,
      slot: wait.slot,
      principal: 'pal',
      waitMs: 0,
    });
    expect(cancel.id).not.toBe(wait.id);
    expect(client.finals).toEqual([]);
    rig.fails(wait, 'cancelled');
    rig.says(cancel, 200);
    expect(client.words).toEqual(['queued 1', 'final 409 cancelled']);
    expectOver();
  });

  test("the worker's two responses may arrive in either order", () => {
    const [client, wait] = waiting();
    client.handle!.cancel();
    rig.says(rig.last, 200);
    rig.fails(wait, 'cancelled');
    expect(client.finals).toEqual(['rejected cancelled']);
    expectOver();
  });

  test('the client gets the lock if the grant came first', () => {
    const [client, wait] = waiting();
    client.handle!.cancel();
    rig.fails(rig.last, 'not_held');
    expect(client.finals).toEqual([]);
    rig.grants(wait);
    expect(client.finals).toEqual(['final 201']);
    expectOver();
  });

  test('cancelling twice sends one cancellation', () => {
    const [client] = waiting();
    client.handle!.cancel();
    client.handle!.cancel();
    expect(rig.sent.filter(({ kind }) => kind === Kind.cancel).length).toBe(1);
  });

  test('queue positions are no longer reported', () => {
    const [client, wait] = waiting();
    client.handle!.cancel();
    rig.queued(wait, 1);
    expect(client.words).toEqual(['queued 1']);
  });

  test('while its slot has no owner: it holds nothing, and its remains are cleaned up', () => {
    const [client, wait] = waiting();
    rig.fails(wait, 'moving');
    client.handle!.cancel();
    expect(client.finals).toEqual(['rejected cancelled']);
    expect(rig.connections.open).toBe(0);
    const cancel = rig.last;
    expect([cancel.kind, cancel.attempt]).toEqual([Kind.cancel, wait.attempt]);
    rig.fails(cancel, 'moving');
    rig.pass(LIMITS.resumeMs * 2);
    expect(rig.last.id).not.toBe(cancel.id);
    rig.fails(rig.last, 'not_held');
    expectOver();
  });

  test('before it was forwarded: routing checks for the cancellation, which decides the result', () => {
    const client = rig.wait(60_000);
    const { id } = rig.last;
    const { connections, waits } = rig;
    expect(connections.isCancelled(rig.last.connection, id)).toBe(false);
    client.handle!.cancel();
    expect(connections.isCancelled(rig.last.connection, id)).toBe(true);
    waits.reject(id, 'moving');
    rig.endTurn();
    expect(client.finals).toEqual(['rejected cancelled']);
    rig.fails(rig.last, 'not_held');
    expectOver();
  });

  test('that was never queued: there is nothing to clean up', () => {
    const client = rig.wait(60_000);
    rig.fails(rig.last, 'moving');
    client.handle!.cancel();
    expect(client.finals).toEqual(['rejected cancelled']);
    expect(rig.sent.length).toBe(1);
    expectOver();
  });

  test('while its outcome is unknown: only the worker can decide the result', () => {
    const [client, wait] = waiting();
    rig.fails(wait, 'outcome_unknown');
    client.handle!.cancel();
    expect(client.finals).toEqual([]);
    rig.fails(rig.last, 'not_held');
    expect(client.finals).toEqual(['rejected outcome_unknown']);
    expectOver();
    const [second, attempt] = waiting();
    rig.fails(attempt, 'outcome_unknown');
    second.handle!.cancel();
    rig.says(rig.last, 200);
    expect(second.finals).toEqual(['rejected cancelled']);
    expectOver();
  });

  test('the owner is lost with the wait and its cancellation under way', () => {
    const [client, wait] = waiting();
    client.handle!.cancel();
    const cancel = rig.last;
    rig.fails(wait, 'moving');
    expect(client.finals).toEqual(['rejected cancelled']);
    rig.fails(cancel, 'outcome_unknown');
    rig.pass(LIMITS.resumeMs);
    rig.fails(rig.last, 'not_held');
    expectOver();
  });

  test('without a response: the client does not wait forever, and the cleanup continues', () => {
    const [client] = waiting();
    client.handle!.cancel();
    rig.pass(TIMEOUT_MS + 2_000);
    expect(client.finals).toEqual(['rejected outcome_unknown']);
    expect(rig.connections.open).toBe(0);
    const cancels = rig.sent.filter(({ kind }) => kind === Kind.cancel).length;
    expect(cancels).toBe(2);
    rig.pass(60_000);
    expectOver();
    expect(rig.sent.filter(({ kind }) => kind === Kind.cancel).length).toBeGreaterThan(10);
    expect(client.finals.length).toBe(1);
  });
});

describe('a client disconnects', () => {
  test('its wait is withdrawn without a response', () => {
    const [client, wait] = waiting();
    client.handle!.leave();
    expect([rig.last.kind, rig.connections.open]).toEqual([Kind.cancel, 0]);
    rig.fails(wait, 'cancelled');
    expect(client.finals).toEqual([]);
    expectOver();
  });

  test('even if it had already cancelled the wait', () => {
    const [client, wait] = waiting();
    client.handle!.cancel();
    client.handle!.leave();
    rig.fails(wait, 'cancelled');
    expect(client.finals).toEqual([]);
    expectOver();
  });

  test('a lock granted just before stays held if the client chose the token', () => {
    const [client, wait] = waiting();
    client.handle!.leave();
    rig.grants(wait);
    expect(rig.sent.some(({ kind }) => kind === Kind.release)).toBe(false);
    expectOver();
  });

  test('a lock granted just before is released if nobody can know its token', () => {
    const client = rig.wait(60_000, { flags: OpFlag.madeToken, mode: 1 });
    const wait = rig.last;
    rig.queued(wait);
    client.handle!.leave();
    rig.grants(wait);
    expect(rig.last).toMatchObject({
      kind: Kind.release,
      key: wait.key,
      token: wait.token,
      slot: wait.slot,
      attempt: 0,
      fields: { mode: 0 },
    });
    rig.says(rig.last, 204);
    expectOver();
  });

  test('the token of an Idempotency-Key is known to whoever has the key', () => {
    const client = rig.wait(60_000, { flags: OpFlag.madeToken | KindFlag.keyed.bit });
    client.handle!.leave();
    rig.grants(rig.sent[0]);
    expect(rig.sent.some(({ kind }) => kind === Kind.release)).toBe(false);
  });

  test('its watch ends', () => {
    const client = rig.watch();
    const watch = rig.last;
    rig.changed(watch, 1);
    client.handle!.leave();
    expect(rig.last).toMatchObject({ kind: Kind.cancel, attempt: watch.attempt });
    rig.changed(watch, 2);
    rig.fails(watch, 'cancelled');
    rig.says(rig.last, 200);
    expect(client.words).toEqual(['changed']);
    expectOver();
  });

  test('an unacknowledged cancellation is retried until the wait would have timed out', () => {
    const [client] = waiting();
    client.handle!.leave();
    rig.pass(63_000);
    expectOver();
    const watch = rig.watch();
    rig.changed(rig.last, 1);
    watch.handle!.leave();
    rig.pass(TIMEOUT_MS + 2_000);
    expectOver();
  });
});

test('a watch that its client ends is over at once', () => {
  const client = rig.watch();
  const watch = rig.last;
  rig.changed(watch, 1);
  client.handle!.cancel();
  expect(client.words).toEqual(['changed', 'rejected cancelled']);
  rig.fails(watch, 'cancelled');
  rig.says(rig.last, 200);
  expect(client.words.length).toBe(2);
  expectOver();
});

describe('the process shuts down', () => {
  test('waiters get draining, unless they were granted just before', () => {
    const [first, one] = waiting();
    const [second, two] = waiting();
    const between = rig.wait(60_000);
    rig.fails(rig.last, 'moving');
    const watch = rig.watch();
    rig.changed(rig.last, 1);
    rig.waits.drain();
    const cancels = rig.sent.filter(({ kind }) => kind === Kind.cancel);
    expect(cancels.map(({ attempt }) => attempt).slice(0, 2)).toEqual([one.attempt, two.attempt]);
    expect(between.finals).toEqual(['rejected draining']);
    expect(watch.finals).toEqual(['rejected draining']);
    // Only the response of the worker is still awaited.
    expect(rig.connections.open).toBe(2);
    rig.fails(one, 'cancelled');
    rig.fails(cancels[1], 'not_held');
    rig.grants(two);
    expect(first.finals).toEqual(['rejected draining']);
    expect(second.finals).toEqual(['final 201']);
    expect(rig.connections.open).toBe(0);
  });

  test('later requests get draining at once', () => {
    rig.waits.drain();
    expect(rig.wait(60_000).words).toEqual(['rejected draining']);
    expect(rig.watch().words).toEqual(['rejected draining']);
    expect(rig.sent).toEqual([]);
    expectOver();
  });

  test('only the waits whose clients can send the same token again keep their positions', () => {
    for (const flags of [0, OpFlag.madeToken | KindFlag.keyed.bit, OpFlag.madeToken]) {
      rig.wait(60_000, { flags });
      rig.queued(rig.last);
    }
    rig.waits.drain();
    const cancels = rig.sent.filter(({ kind }) => kind === Kind.cancel);
    expect(cancels.map(({ flags }) => flags)).toEqual([KindFlag.detach.bit, KindFlag.detach.bit, 0]);
  });

  test('all remaining requests get a final response', () => {
    const [unknown] = waiting();
    const never = rig.wait(60_000);
    rig.fails(rig.last, 'shard_unavailable');
    const watch = rig.watch();
    rig.connections.shutDown();
    expect(unknown.finals).toEqual(['rejected outcome_unknown']);
    expect(never.finals).toEqual(['rejected shard_unavailable']);
    expect(watch.finals).toEqual(['rejected shard_unavailable']);
    expectOver();
  });
});
