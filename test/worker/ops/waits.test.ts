/**
 * Waits on one worker: who gets the lock and when, which responses clients get, and that they get
 * none before the commit.
 */
import { describe, expect, it } from 'vitest';
import { LIMITS, ttlPadMs } from '../../../src/platform/limits.ts';
import { WorkerRig, REQUEST_TIMEOUT_MS, type RigWorker, setLimits } from '../rig.ts';
import {
  alone,
  claim,
  entries,
  holdUp,
  loseNext,
  release,
  SLOT,
  wait,
  Wait,
} from '../attached-clients-rig.ts';

describe('a wait', () => {
  it('gets its position, and is granted the lock in the commit that frees it', async () => {
    const { rig, a } = await alone();
    await a.ask(claim('first'));
    const [second] = a.send([wait('second')]);
    const [third] = a.send([wait('third', { flags: ['full', 'madeToken'] })]);
    await rig.run(50);
    const queued = a.events.map(({ id, status, queueLength }) => [id, status, queueLength]);
    expect(queued).toEqual([
      [second, 100, 1],
      [third, 100, 2],
    ]);
    await rig.run(1_950);
    const before = entries(rig);
    expect(await a.ask(release('first'))).toMatchObject({ status: 204 });
    const said = a.responses.get(second)!;
    expect(said).toMatchObject({ status: 201, code: '', sections: ['claim'], ttlMs: 30_000 });
    expect(said.waitedMs).toBeGreaterThan(1_990);
    expect(said.waitedMs).toBeLessThan(2_050);
    // The TTL starts at the grant.
    expect(said.expiresInMs).toBeGreaterThan(29_950);
    expect(entries(rig) - before).toBe(1);
    expect(a.responses.has(third)).toBe(false);
    expect(await a.ask(release('second'))).toMatchObject({ status: 204 });
    expect(entries(rig) - before).toBe(2);
    const last = a.responses.get(third)!;
    expect(last).toMatchObject({ status: 201, sections: ['claim', 'token', 'labels'], owner: 'third' });
    expect(last.token.startsWith('third')).toBe(true);
    expect(last.fencingToken).toBeGreaterThan(said.fencingToken);
    rig.checkRun();
  });

  it('is served in order of arrival, with one commit each', async () => {
    const { rig, a } = await alone();
    await a.ask(claim('0'));
    const ids = Array.from({ length: 50 }, (_, i) => a.send([wait(`${i + 1}`)])[0]);
    await rig.run(20);
    const before = entries(rig);
    const tokens: number[] = [];
    for (const [i, id] of ids.entries()) {
      await a.ask(release(`${i}`));
      expect(ids.map((one) => a.responses.has(one)).lastIndexOf(true)).toBe(i);
      tokens.push(a.responses.get(id)!.fencingToken);
    }
    expect(entries(rig) - before).toBe(50);
    expect(tokens).toEqual([...tokens].sort((x, y) => x - y));
    expect(new Set(tokens).size).toBe(50);
    rig.checkRun();
  });

  it('gets the lock when the previous claim expires, and then expires by its own TTL', async () => {
    const { rig, a } = await alone();
    const first = await a.ask(claim('first', { ttlMs: 1_000 }));
    const [second] = a.send([wait('second', { ttlMs: 1_000 })]);
    await rig.run(1_000 + ttlPadMs(1_000) + 3 * LIMITS.workerTickMs);
    const said = a.responses.get(second)!;
    expect(said.status).toBe(201);
    expect(said.at - first.at).toBeGreaterThan(1_000);
    const [third] = a.send([wait('third')]);
    await rig.run(1_000 + ttlPadMs(1_000) + 3 * LIMITS.workerTickMs);
    expect(a.responses.get(third)).toMatchObject({ status: 201 });
    expect(await a.ask({ ...release('second'), kind: 'renew' })).toMatchObject({ code: 'not_held' });
    rig.checkRun();
  });

  it('that times out reports the holder', async () => {
    const { rig, a } = await alone();
    const { fencingToken } = await a.ask(claim('first'));
    const [second] = a.send([wait('second', { waitMs: 700 })]);
    const sentAt = rig.now;
    expect(await rig.until(() => a.responses.has(second), 1_000)).toBe(true);
    expect(rig.now - sentAt).toBeGreaterThanOrEqual(700);
    expect(rig.now - sentAt).toBeLessThan(700 + 3 * LIMITS.workerTickMs);
    const said = a.responses.get(second)!;
    expect(said).toMatchObject({ status: 409, code: 'wait_timeout', sections: ['holder', 'queue'] });
    expect(said).toMatchObject({ owner: 'first', fencingToken, retryAfterMs: LIMITS.retryAfterMs });
    expect(said.expiresInMs).toBeGreaterThan(29_000);
    // The position in the queue is free.
    const [third] = a.send([wait('third')]);
    await rig.run(20);
    expect(a.events.at(-1)).toMatchObject({ id: third, status: 100, queueLength: 1 });
    rig.checkRun();
  });

  it('that is cancelled ends at once and leaves the queue', async () => {
    const { rig, a } = await alone();
    await a.ask(claim('first'));
    const op = wait('second');
    const [second] = a.send([op]);
    const [third] = a.send([wait('third')]);
    await rig.run(20);
    expect(await a.ask({ ...op, kind: 'cancel', attempt: op.attempt! + 1_000 })).toMatchObject({
      code: 'not_held',
    });
    expect(a.responses.has(second)).toBe(false);
    expect(await a.ask({ ...op, kind: 'cancel' })).toMatchObject({ status: 200 });
    expect(a.responses.get(second)).toMatchObject({ status: 409, code: 'cancelled' });
    await a.ask(release('first'));
    expect(a.responses.get(third)).toMatchObject({ status: 201 });
    expect(await a.ask({ ...op, kind: 'cancel' })).toMatchObject({ status: 410, code: 'not_held' });
    rig.checkRun();
  });

  it('that is granted before its cancel holds the lock', async () => {
    const { rig, a } = await alone();
    await a.ask(claim('first'));
    const op = wait('second');
    const [second] = a.send([op]);
    await rig.run(20);
    const [, cancel] = a.send([release('first'), { ...op, kind: 'cancel' }]);
    await rig.run(20);
    expect(a.responses.get(second)).toMatchObject({ status: 201 });
    expect(a.responses.get(cancel)).toMatchObject({ code: 'not_held' });
    rig.checkRun();
  });

  it('of a disconnected client is not granted, and keeps its position for a while', async () => {
    const { rig, a } = await alone();
    await a.ask(claim('first'));
    const [second] = a.send([wait('second', { connection: 9 })]);
    const [third] = a.send([wait('third')]);
    await rig.run(20);
    a.worker.disconnected(9);
    await a.ask(release('first'));
    await rig.run(LIMITS.reattachMs - 200);
    expect([a.responses.has(second), a.responses.has(third)]).toEqual([false, false]);
    await rig.run(300);
    expect([a.responses.has(second), a.responses.has(third)]).toEqual([false, true]);
    expect(a.responses.get(third)).toMatchObject({ status: 201 });
    rig.checkRun();
  });

  it('of a client that reconnects in time keeps its position', async () => {
    const { rig, a } = await alone();
    await a.ask(claim('first'));
    a.send([wait('second', { connection: 9 })]);
    const [third] = a.send([wait('third')]);
    await rig.run(20);
    a.worker.disconnected(9);
    await a.ask(release('first'));
    const [again] = a.send([wait('second', { connection: 10, flags: ['resumed'] })]);
    await rig.run(20);
    expect(a.responses.get(again)).toMatchObject({ status: 201, connection: 10 });
    expect(a.responses.has(third)).toBe(false);
    rig.checkRun();
  });
});

describe('nothing is reported before it is committed', () => {
  it('neither a queue position nor a grant', async () => {
    const { rig, a } = await alone();
    await a.ask(claim('first'));
    let go = holdUp(a);
    const [second] = a.send([wait('second')]);
    await rig.run(100);
    expect(a.events).toEqual([]);
    go();
    await rig.run(10);
    expect(a.events).toMatchObject([{ id: second, status: 100 }]);
    go = holdUp(a);
    a.send([release('first')]);
    await rig.run(100);
    expect(a.responses.has(second)).toBe(false);
    go();
    await rig.run(10);
    expect(a.responses.get(second)).toMatchObject({ status: 201 });
    rig.checkRun();
  });

  it('and the request timeout counts from the grant', async () => {
    const { rig, a } = await alone();
    await a.ask(claim('first'));
    const [second] = a.send([wait('second')]);
    await rig.run(2 * REQUEST_TIMEOUT_MS);
    const go = holdUp(a);
    const [released] = a.send([release('first')]);
    await rig.run(REQUEST_TIMEOUT_MS - 500);
    expect([a.responses.has(second), a.responses.has(released)]).toEqual([false, false]);
    await rig.run(1_000);
    expect(a.responses.get(released)).toMatchObject({ code: 'outcome_unknown' });
    expect(a.responses.get(second)).toMatchObject({ code: 'outcome_unknown' });
    go();
    await rig.run(100);
    // The claim was granted: a retry proves it.
    expect(await a.ask(claim('second'))).toMatchObject({ status: 200 });
    rig.checkRun();
  });
});

describe('a round that is lost', () => {
  it('reports a grant as unknown, and ends every other wait once', async () => {
    const { rig, a } = await alone();
    await a.ask(claim('first'));
    const [second] = a.send([wait('second')]);
    const [third] = a.send([wait('third')]);
    await rig.run(20);
    loseNext(rig, a);
    const [, fourth] = a.send([release('first'), wait('fourth')]);
    await rig.run(50);
    expect(a.responses.get(second)).toMatchObject({ status: 504, code: 'outcome_unknown' });
    expect(a.responses.get(third)).toMatchObject({ status: 503, code: 'moving' });
    // The client was not told that it waits, and nothing was granted.
    expect(a.responses.get(fourth)).toMatchObject({ status: 503, code: 'moving' });
    expect(a.events.map(({ id }) => id)).toEqual([second, third]);
    rig.checkRun();
  });

  it('keeps the order for clients that reattach', async () => {
    const { rig, a } = await alone();
    await a.ask(claim('first'));
    const waits = ['second', 'third', 'fourth'].map((token) => new Wait(rig, wait(token)));
    for (const one of waits) one.send();
    await rig.run(20);
    loseNext(rig, a);
    a.send([release('first')]);
    await rig.run(2_000);
    expect(a.served.has(SLOT)).toBe(true);
    // The release did not take effect.
    expect(waits.map(({ said }) => said)).toEqual([undefined, undefined, undefined]);
    expect(waits.map(({ codes }) => codes)).toEqual([['outcome_unknown'], ['moving'], ['moving']]);
    await a.ask(release('first'));
    await rig.run(20);
    expect(waits.map(({ said }) => said?.status)).toEqual([201, undefined, undefined]);
    await a.ask(release('second'));
    await rig.run(20);
    expect(waits.map(({ said }) => said?.status)).toEqual([201, 201, undefined]);
    rig.checkRun();
  });
});

describe('many waiters of a shared lock', () => {
  /**
   * Releases the lock, so that all waiters get it. Returns their ids, and the id of
   * an op that was sent just after the release.
   */
  async function letIn(): Promise<{
    rig: WorkerRig;
    a: RigWorker;
    ids: number[];
    other: number;
    commits: number;
  }> {
    const { rig, a } = await alone();
    await a.ask(claim('first'));
    const ids: number[] = [];
    for (let i = 0; i < LIMITS.waitersMax; i++) {
      ids.push(...a.send([wait(`s${i}`, { mode: 'shared' })]));
      if (i % 50 === 0) await rig.run(5);
    }
    await rig.run(200);
    expect(a.events).toHaveLength(ids.length);
    const before = entries(rig);
    a.send([release('first')]);
    const [other] = a.send([claim('other', { name: 'other lock' })]);
    expect(await rig.until(() => ids.every((id) => a.responses.has(id)), 2_000)).toBe(true);
    const commits = entries(rig) - before;
    for (const id of ids) expect(a.responses.get(id)).toMatchObject({ status: 201 });
    const { places } = await a.ask({ kind: 'get', slot: SLOT, name: 'lock' });
    expect(places.map(({ owner }) => owner)).toEqual(ids.map((_, i) => `s${i}`));
    for (const { expiresInMs } of places) expect(expiresInMs).toBeGreaterThan(29_000);
    return { rig, a, ids, other, commits };
  }

  it('are granted in one commit', async () => {
    const { rig, a, ids } = await letIn();
    expect(new Set(ids.map((id) => a.responses.get(id)!.at)).size).toBe(1);
    rig.checkRun();
  });

  it('are granted in steps if they do not fit into one entry, with other ops in between', async () => {
    setLimits({ entryBytesMax: 8 * 1024 });
    const { rig, a, ids, other, commits } = await letIn();
    expect(commits).toBeGreaterThan(1);
    expect(a.responses.get(other)!.at).toBeLessThanOrEqual(a.responses.get(ids.at(-1)!)!.at);
    const told = ids.map((id) => a.responses.get(id)!.at);
    expect(told).toEqual([...told].sort((x, y) => x - y));
    rig.checkRun();
  });
});

it('while the store is low on space, new acquires are rejected but resumed waits are not', async () => {
  const { rig, workers } = await WorkerRig.resolved('a', 'b');
  const [a, b] = workers;
  const [slot] = a.served;
  await a.ask(claim('first', { slot }));
  const held = new Wait(rig, wait('second', { slot }));
  held.send();
  await rig.run(20);
  const status = b.connection.status.bind(b.connection);
  b.connection.status = async () => ({ ...(await status()), bytesInUse: 9, quotaBytes: 10 });
  await rig.run(LIMITS.statusEveryMs + 1_000);
  a.worker.setReachable(false);
  await rig.run(1_000);
  expect(b.served.has(slot)).toBe(true);
  expect(await b.ask(claim('new', { slot, name: 'another' }))).toMatchObject({ code: 'overloaded' });
  const neverQueued = wait('late', { slot, name: 'another', flags: ['resumed'] });
  expect(await b.ask(neverQueued)).toMatchObject({ code: 'overloaded' });
  expect(held.codes).toEqual(['moving']);
  expect(held.positions).toEqual([1, 1]);
  expect(await b.ask(release('first', { slot }))).toMatchObject({ status: 204 });
  expect(held.said).toMatchObject({ status: 201 });
  rig.checkRun();
});

it('counts an acquire that finds its slot full as `slot_full`, and no other rejection', async () => {
  const { a } = await alone();
  await a.ask(claim('first'));
  expect(await a.ask(claim('second'))).toMatchObject({ code: 'lock_held' });
  expect(a.counters.overloaded('slot_full')).toBe(0);
  setLimits({ slotBytesMax: 1 });
  expect(await a.ask(wait('third'))).toMatchObject({ code: 'overloaded' });
  expect(a.counters.overloaded('slot_full')).toBe(1);
});
