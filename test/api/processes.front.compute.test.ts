/** Several fronts that forward requests to each other over real links. */
import { afterEach, describe, expect, test } from 'vitest';
import { LIMITS } from '../../src/platform/limits.ts';
import { Kind } from '../../src/platform/op.ts';
import { call, expectProblem, TOKEN, withToken } from './rig/calls.ts';
import { give, introduce, raw, type Rig, type RigOptions, SLOTS, slotsOf, startRig } from './rig/rig.ts';
import { binaryResponses, frameOf, jsonResponses, open } from './rig/sockets.ts';
import { until } from '../../harness/patience.ts';
import { setLimits } from '../worker/rig.ts';
import { linksOf, mayLog, rigs, start, stopProcesses } from './rig/processes.ts';
import { sleep } from './rig/turn-clock.ts';

afterEach(stopProcesses);

const tokenOf = (claim: number): Buffer => Buffer.alloc(16, claim + 1);

test('any process responds to any request as the owner would', async () => {
  const [front, owner] = await start(2);
  const granted = await call(front, 'POST', '/v1/locks/a', { ttlMs: 20_000, owner: 'me' });
  expect(granted.status).toBe(201);
  expect(granted.body).toMatchObject({ name: 'a', owner: 'me', ttlMs: 20_000, mode: 'exclusive' });
  const { lockToken } = granted.body as { lockToken: string };
  const retry = await call(owner, 'POST', '/v1/locks/a', { lockToken, ttlMs: 20_000 });
  expect([retry.status, retry.body.fencingToken]).toEqual([200, granted.body.fencingToken]);
  expect((await call(front, 'POST', '/v1/locks/a', {})).body).toMatchObject({ code: 'lock_held' });
  const results = await call(front, 'POST', '/v1/batch', {
    ops: [
      { op: 'acquire', name: 'b', lockToken: TOKEN },
      { op: 'release', name: 'b', lockToken: TOKEN },
      { op: 'verify', name: 'a', lockToken },
    ],
  });
  expect(results.body).toMatchObject({ results: [{ status: 201 }, { status: 204 }, { current: true }] });
  expect(owner.front.sockets).toBe(0);
  expect(front.worker.ops).toBe(0);
  expect((await call(front, 'DELETE', '/v1/locks/a', undefined, withToken)).body.code).toBe('not_held');
});

test('on sockets too, in the order in which a client sent them', async () => {
  const [front] = await start(2);
  const [json, binary] = [await open(front, 'holdfast.v1.json'), await open(front, 'holdfast.v1.bin')];
  json.ws.send(`{"id":"x","op":"acquire","name":"j","lockToken":"${TOKEN}"}`);
  expect((await jsonResponses(json, 1))[0]).toMatchObject({ id: 'x', status: 201, lockToken: TOKEN });
  for (let round = 0; round < 50; round++) {
    binary.ws.send(frameOf({ kind: Kind.acquire, id: 2 * round, name: 'k', token: tokenOf(round) }));
    binary.ws.send(frameOf({ kind: Kind.release, id: 2 * round + 1, name: 'k', token: tokenOf(round) }));
  }
  const responses = await binaryResponses(binary, 100);
  const statuses = responses.sort((a, b) => a.id - b.id).map(({ status }) => status);
  expect(statuses).toEqual(Array.from({ length: 100 }, (_, i) => (i % 2 === 0 ? 201 : 204)));
});

test('requests wait while a slot is between two processes, and keep their order', async () => {
  const [front, first, second] = await start(3);
  for (const i of [0, 1]) second.announce(i, 'lost', slotsOf(i));
  const binary = await open(front, 'holdfast.v1.bin');
  const send = (id: number): void =>
    binary.ws.send(
      frameOf({ kind: id % 2 === 0 ? Kind.acquire : Kind.release, id, name: 'k', token: tokenOf(id >> 1) }),
    );
  for (let id = 0; id < 10; id++) send(id);
  await sleep(60);
  for (const i of [0, 1]) give([second, front], i, first);
  for (let id = 10; id < 20; id++) send(id);
  await sleep(60);
  expect(binary.frames).toEqual([]);
  for (const i of [0, 1]) give([first], i, first);
  first.own(true);
  const responses = await binaryResponses(binary, 20);
  const statuses = responses.sort((a, b) => a.id - b.id).map(({ status }) => status);
  expect(statuses).toEqual(Array.from({ length: 20 }, (_, i) => (i % 2 === 0 ? 201 : 204)));
  expect(second.worker.ops).toBe(0);
});

test('the successor of an owner that is gone knows for which slots requests wait in other processes', async () => {
  const [front, successor, owner] = await start(3);
  for (const i of [0, 1]) give([front, successor], i, undefined);
  const waiting = [call(front, 'POST', '/v1/locks/a', {}), call(successor, 'POST', '/v1/locks/b', {})];
  await until(() => successor.workersHear.at(-1)?.length === 2);
  expect(successor.workersHear.at(-1)).toEqual(
    [...front.routing.wanted(), ...successor.routing.wanted()].sort((a, b) => a - b),
  );
  await until(() => front.workersHear.at(-1)?.length === 2);
  for (const i of [0, 1]) give([front, successor], i, owner);
  expect((await Promise.all(waiting)).map(({ status }) => status)).toEqual([201, 201]);
  await until(() => successor.workersHear.at(-1)?.length === 0);
});

test('if the owner does not respond, writes have an unknown outcome and reads are unavailable', async () => {
  const [front, owner] = await start(2, { requestTimeoutMs: 300 });
  owner.worker.silent = true;
  const responses = await Promise.all([
    call(front, 'POST', '/v1/locks/a', { lockToken: TOKEN }),
    call(front, 'GET', '/v1/locks/a'),
  ]);
  expect(responses[0].body).toMatchObject({ code: 'outcome_unknown', lockToken: TOKEN });
  expectProblem(responses[1], 'shard_unavailable');
  expect(front.front.connections.open).toBe(0);
});

test('every process reports the owners and processes of the cluster', async () => {
  const [front, owner] = await start(2);
  give(rigs, 0, front, Uint16Array.of(1, 2, 3));
  owner.announce(0, 'lost', Uint16Array.of(1, 2, 3));
  front.announce(0, 'owned', Uint16Array.of(1, 2, 3));
  for (const rig of rigs) {
    const { body } = await call(rig, 'GET', '/v1/cluster');
    expect(body).toMatchObject({ process: { id: rig.id, version: '9.9.9' }, slots: SLOTS });
    const self = rig === front;
    const processes = [
      { id: 'p1', self, ...(!self && { address: `127.0.0.1:${front.port}`, link: 'up' }) },
      { id: 'p2', self: !self, ...(self && { address: `127.0.0.1:${owner.port}`, link: 'up' }) },
    ];
    expect(body.processes).toMatchObject(self ? processes : [processes[1], processes[0]]);
    const [s0, s1] = body.shards as { owners: { process: string; slots: number }[]; slots: number }[];
    const ownersOf = (shard: typeof s0) =>
      shard.owners.map(({ process, slots }) => `${process} ${slots}`).sort();
    expect([s0.slots, ownersOf(s0)]).toEqual([SLOTS / 2, ['p1 3', `p2 ${SLOTS / 2 - 3}`]]);
    expect([s1.slots, ownersOf(s1)]).toEqual([SLOTS / 2, [`p2 ${SLOTS / 2}`]]);
    expect(s0.owners[0]).toMatchObject({ lane: 0, state: 'serving' });
  }
});

describe('a list over several processes', () => {
  const NAMES = Array.from({ length: 200 }, (_, i) => `list-${i}`);

  async function listAll(rig: Rig, limit: number): Promise<string[]> {
    const names: string[] = [];
    let cursor = '';
    do {
      const { status, body } = await call(rig, 'GET', `/v1/locks?limit=${limit}${cursor}`);
      expect(status).toBe(200);
      names.push(...(body.locks as { name: string }[]).map(({ name }) => name));
      cursor = body.nextCursor === undefined ? '' : `&cursor=${String(body.nextCursor)}`;
    } while (cursor !== '');
    return names;
  }

  /** p2 owns s0, p3 owns s1. */
  async function startThree(ofLast: RigOptions = {}): Promise<Rig[]> {
    await start(3, {}, ofLast);
    const [front, first, second] = rigs;
    second.announce(0, 'lost', slotsOf(0));
    give(rigs, 0, first);
    first.announce(0, 'owned', slotsOf(0));
    const ops = NAMES.map((name) => ({ op: 'acquire', name }));
    await call(front, 'POST', '/v1/batch', { ops });
    return rigs;
  }

  test('has every lock once, whichever process is queried', async () => {
    const [front, first, second] = await startThree();
    expect(first.worker.held.size).toBeGreaterThan(50);
    expect(first.worker.held.size + second.worker.held.size).toBe(NAMES.length);
    for (const rig of [front, first, second]) {
      for (const limit of [1_000, 7]) expect((await listAll(rig, limit)).sort()).toEqual([...NAMES].sort());
    }
  });

  test('takes a slot that two processes cover from only one of them, and leaves no slot out', async () => {
    // A slot moves while the list is made, so the page of the second process includes it too.
    const moved = SLOTS / 2 - 1;
    const layout = [slotsOf(0).slice(0, moved), Uint16Array.of(moved, ...slotsOf(1))];
    const [front, first, second] = await startThree({ layout });
    second.announce(1, 'owned', Uint16Array.of(moved));
    await call(second, 'POST', '/v1/batch', { ops: NAMES.map((name) => ({ op: 'acquire', name })) });
    for (const { worker } of [first, second]) expect([...worker.held.values()]).toContain(moved);
    expect((await listAll(front, 1_000)).sort()).toEqual([...NAMES].sort());
    first.worker.uncovered.add(moved);
    expect((await listAll(front, 1_000)).sort()).toEqual([...NAMES].sort());
    second.worker.uncovered.add(moved);
    expectProblem(await call(front, 'GET', '/v1/locks?limit=1000'), 'shard_unavailable');
    // The gap does not matter to a page that ends before it.
    expect((await call(front, 'GET', '/v1/locks?limit=1')).status).toBe(200);
  });

  test('fails when a process that owns slots is unreachable', async () => {
    const [front, first] = await startThree();
    mayLog(/not connected to a peer/);
    first.stop();
    await until(() => linksOf(front).some((link) => link !== 'up'));
    expectProblem(await call(front, 'GET', '/v1/locks'), 'shard_unavailable');
  });
});

describe('peers', () => {
  test('a process reports when most others cannot reach it, and when they can again', async () => {
    setLimits({ isolatedAfterMs: 2_000 });
    mayLog(/reach|not connected to a peer/);
    const [one, two] = await start(2);
    // Only `one` learns of these processes, so `two` reports no trouble with them.
    const gone = { ...one, id: 'p8', port: 1 };
    introduce(one, { ...two, front: one.front } as Rig, gone as Rig, { ...gone, id: 'p9' } as Rig);
    await until(() => one.reached.length > 0);
    expect(one.reached).toEqual([false]);
    introduce(one, two);
    await until(() => one.reached.length > 1);
    expect(one.reached).toEqual([false, true]);
  });

  test('a new process with another key takes no slots and sends clients away; the owner stays ready', async () => {
    mayLog(/not connected to a peer|rejected a link|reach/);
    const owner = await startRig({ key: Buffer.from('a'.repeat(32)) });
    const added = await startRig({
      process: 2,
      key: Buffer.from('b'.repeat(32)),
      owned: false,
      ready: false,
    });
    rigs.push(owner, added);
    introduce(owner, added);
    for (const i of [0, 1]) give(rigs, i, owner);
    for (const shard of ['s0', 's1'])
      added.front.core.workerMessage(0, { kind: 'shard', shard, up: true, reason: '', detail: '' });
    expect(added.front.cluster.readiness().ready).toBe(false);
    await until(() => added.reached.length > 0);
    expect(added.reached).toEqual([false]);
    const cause = expect.stringContaining('the cluster keys differ');
    expect(await call(added, 'GET', '/readyz')).toMatchObject({ status: 503, body: { reason: cause } });
    const { body } = await call(added, 'POST', '/v1/locks/a', {});
    expect(body).toMatchObject({ code: 'shard_unavailable', detail: cause });
    await expect(open(added, 'holdfast.v1.bin')).rejects.toThrow(/503/);
    expect((await call(owner, 'GET', '/readyz')).status).toBe(200);
  });

  test('a wrong cluster key and a web page are rejected, without affecting clients', async () => {
    const [one, two] = [
      await startRig({ key: Buffer.from('a'.repeat(32)) }),
      await startRig({ process: 2, owned: false }),
    ];
    rigs.push(one, two);
    mayLog(/not connected to a peer|rejected a link/);
    introduce(one, two);
    // Each has dialled the other, and has been turned away.
    for (const rig of [one, two]) await until(() => rig.logged.includes('not connected to a peer'));
    expect([...one.logged, ...two.logged]).toContain('rejected a link from another process');
    expect([linksOf(one), linksOf(two)].flat()).not.toContain('up');
    const request = `GET /v1/peer HTTP/1.1\r\nHost: x\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\nSec-WebSocket-Version: 13\r\n`;
    const { text } = await raw(one.port, `${request}Origin: http://x\r\n\r\n`);
    expect(text).toMatch(/^HTTP\/1\.1 403 .*"code":"forbidden"/s);
    expect((await call(one, 'GET', '/v1/peer')).status).toBe(404);
    expect(one.front.sockets).toBe(0);
  });

  test('shutdown: clients are rejected, but forwards are accepted until the slots are handed over', async () => {
    const [front, owner] = await start(2);
    owner.front.core.rejectClients();
    expect((await call(owner, 'GET', '/v1/locks/a')).body).toMatchObject({ code: 'draining' });
    expect((await call(front, 'POST', '/v1/locks/a', { lockToken: TOKEN })).status).toBe(201);
    owner.worker.silent = true;
    const inFlight = call(front, 'GET', '/v1/locks/a');
    await until(() => owner.front.connections.open === 1);
    const drained = owner.front.core.drain(2_000);
    // After the handover the other process serves the slots.
    for (const i of [0, 1]) {
      owner.announce(i, 'lost', slotsOf(i));
      give(rigs, i, front);
      front.announce(i, 'owned', slotsOf(i));
    }
    expect((await call(front, 'POST', '/v1/locks/b', { lockToken: TOKEN })).status).toBe(201);
    expect(front.worker.ops).toBe(1);
    owner.worker.speak();
    expect((await inFlight).body).toMatchObject({ held: true });
    await drained;
  });

  test('after the drain a forward is returned to its sender, even if the workers stop silently', async () => {
    const [front, owner] = await start(2, { workers: 2 });
    await owner.front.core.drain(2_000);
    for (const [i, shard] of ['s0', 's1'].entries())
      owner.front.core.workerMessage(i, {
        kind: 'lost',
        announcement: 2,
        shard,
        term: '',
        slots: slotsOf(i),
      });
    const asked = call(front, 'POST', '/v1/locks/a', {});
    await sleep(50);
    for (const i of [0, 1]) {
      give([front], i, front);
      front.announce(i, 'owned', slotsOf(i));
    }
    expect((await asked).status).toBe(201);
  });

  test('a process waits for the others to close their links, but not forever', async () => {
    const [front, owner] = await start(2);
    const from = performance.now();
    await owner.front.core.peersLeft(200);
    expect(performance.now() - from).toBeGreaterThan(190);
    introduce(front);
    await owner.front.core.peersLeft(60_000);
  });
});

test('every process reports the activity of all processes', async () => {
  const [front, owner] = await start(2);
  const { status, body } = await call(front, 'GET', '/v1/activity?scope=cluster');
  expect([status, body]).toEqual([
    200,
    { processes: [{ process: front.id }, { process: owner.id }], missing: [] },
  ]);
  expect((await call(owner, 'GET', '/v1/activity')).body).toEqual({ process: owner.id });
  expect((await call(front, 'GET', '/v1/activity?scope=all')).status).toBe(400);
  expect(front.front.connections.open + owner.front.connections.open).toBe(0);
});

test('the busiest locks are reported without processes that respond late', async () => {
  const [front, owner] = await start(2);
  expect((await call(front, 'GET', '/v1/top/history?by=contention')).body.missing).toEqual([]);
  owner.worker.silent = true;
  const asked = performance.now();
  const { status, body } = await call(front, 'GET', '/v1/top');
  expect([status, body.missing]).toEqual([200, [owner.id]]);
  expect(performance.now() - asked).toBeGreaterThan(LIMITS.topWaitMs - 50);
  expect(front.front.connections.open).toBe(0);
  owner.worker.speak();
});
