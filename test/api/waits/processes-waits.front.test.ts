/** Waits, watches and events across several fronts, over real links. */
import { afterEach, expect, test } from 'vitest';
import { Kind, OpFlag } from '../../../src/platform/op.ts';
import { Event } from '../../../src/protocol/binary/response.ts';
import { call, PAST_TTL_MS, TOKEN, withToken, TOKEN_BYTES } from '../rig/calls.ts';
import { give, introduce, slotsOf } from '../rig/rig.ts';
import { binaryResponses, type Client, frameOf, jsonResponses, open, message } from '../rig/sockets.ts';
import { until } from '../../../harness/patience.ts';
import { setLimits } from '../../worker/rig.ts';
import { mayLog, rigs, start, stopProcesses } from '../rig/processes.ts';
import { sleep, turnClock } from '../rig/turn-clock.ts';

afterEach(stopProcesses);

test('a wait at another process is granted there, and no request or forward is left open', async () => {
  const [front, owner] = await start(2);
  await call(owner, 'POST', '/v1/locks/a', { lockToken: TOKEN });
  const waiting = call(front, 'POST', '/v1/locks/a', { waitMs: 60_000 });
  await until(() => owner.worker.attached === 1);
  await until(() => front.front.connections.open === 1 && owner.front.connections.open === 0);
  const stood = turnClock.now();
  await sleep(50);
  const waitedMs = Math.floor(turnClock.now() - stood);
  await call(front, 'DELETE', '/v1/locks/a', undefined, withToken);
  const granted = await waiting;
  expect(granted.status).toBe(201);
  expect(granted.body.waitedMs).toBeGreaterThanOrEqual(waitedMs);
  expect(front.front.connections.open).toBe(0);
});

test('a client that goes away withdraws its wait at another process', async () => {
  const [front, owner] = await start(2);
  await call(owner, 'POST', '/v1/locks/a', { lockToken: TOKEN });
  const json = await open(front, 'holdfast.v1.json');
  json.ws.send('[{"id":1,"op":"acquire","name":"a","waitMs":60000},{"id":2,"op":"watch","name":"a"}]');
  await until(() => owner.worker.attached === 1 && owner.worker.watchers === 1);
  json.ws.terminate();
  await until(() => owner.worker.waiters.length === 0 && owner.worker.watchers === 0);
  await until(() => front.front.connections.open === 0);
});

test('sockets get events for claims and watches at another process', async () => {
  const [front, owner] = await start(2);
  const [json, binary] = [await open(front, 'holdfast.v1.json'), await open(front, 'holdfast.v1.bin')];
  json.ws.send(`{"id":1,"op":"acquire","name":"a","lockToken":"${TOKEN}"}`);
  expect(await jsonResponses(json, 1)).toMatchObject([{ status: 201 }]);
  binary.ws.send(frameOf({ id: 2, name: 'b', token: TOKEN_BYTES, flags: OpFlag.events }));
  expect(await binaryResponses(binary, 1)).toMatchObject([{ status: 201 }]);
  binary.ws.send(frameOf({ kind: Kind.watch, id: 3, name: 'a' }));
  expect((await binaryResponses(binary, 1))[0]).toMatchObject({ id: 3, status: Event.changed });
  const waiting = call(owner, 'POST', '/v1/locks/a', { waitMs: 60_000 });
  expect(await message(json)).toEqual({ event: 'contended', name: 'a' });
  owner.worker.skip(PAST_TTL_MS);
  expect(await message(json)).toEqual({ event: 'lost', name: 'a', lockToken: TOKEN, reason: 'expired' });
  const responses = await binaryResponses(binary, 3);
  expect(responses.map(({ id, status }) => [id, status])).toContainEqual([0xffff_ffff, Event.expired]);
  expect((await waiting).status).toBe(201);
  expect([front, owner].map((rig) => rig.front.connections.open)).toEqual([1, 0]);
});

test('a slot that moves to another process takes its waits and watches along', async () => {
  const [front, first, second] = await start(3);
  await call(second, 'POST', '/v1/locks/a', { lockToken: TOKEN });
  const json = await open(front, 'holdfast.v1.json');
  json.ws.send('{"id":1,"op":"acquire","name":"a","waitMs":60000}');
  expect(await message(json)).toEqual({ event: 'queued', id: 1, position: 1 });
  json.ws.send('{"id":2,"op":"watch","name":"a"}');
  await until(() => json.frames.length === 2);
  json.frames.length = 0;
  for (const i of [0, 1]) second.announce(i, 'lost', slotsOf(i));
  await first.worker.takeOver(second.worker);
  for (const i of [0, 1]) give([front, second], i, first);
  for (const i of [0, 1]) give([first], i, first);
  first.own(true);
  await until(() => first.worker.attached === 1 && first.worker.watchers === 1);
  await call(second, 'DELETE', '/v1/locks/a', undefined, withToken);
  const seen: Record<string, unknown>[] = [];
  while (!seen.some(({ status }) => status === 201)) seen.push(await message(json));
  expect(seen.find(({ status }) => status === 201)).toMatchObject({ id: 1 });
  await until(() => json.frames.length > 0 || seen.some(({ event }) => event === 'changed'));
});

test('when an owner briefly seems gone, waits resume their positions', async () => {
  const [front, owner] = await start(2);
  mayLog(/not connected to a peer/);
  await call(owner, 'POST', '/v1/locks/a', { lockToken: TOKEN });
  const waiting = [1, 2].map((i) => call(front, 'POST', '/v1/locks/a', { waitMs: 60_000, owner: `w${i}` }));
  await until(() => owner.worker.attached === 2);
  // For this process the owner is gone, so its waits and watches there are given up.
  front.front.core.workerMessage(0, { kind: 'terms', shard: 's0', terms: [] });
  front.front.core.workerMessage(0, { kind: 'terms', shard: 's1', terms: [] });
  await sleep(50);
  introduce(...rigs);
  for (const i of [0, 1]) give(rigs, i, owner);
  await until(() => owner.worker.attached === 2);
  expect(owner.worker.waiters.length).toBe(2);
  await call(owner, 'DELETE', '/v1/locks/a', undefined, withToken);
  const first = await Promise.race(waiting);
  expect(first.status).toBe(201);
  await call(owner, 'DELETE', '/v1/locks/a', undefined, {
    'holdfast-lock-token': first.body.lockToken as string,
  });
  expect((await Promise.all(waiting)).map(({ status }) => status)).toEqual([201, 201]);
});

test('a client that changes connections during a takeover keeps its position', async () => {
  setLimits({ reattachMs: 200_000 });
  const [front, owner] = await start(2);
  await call(owner, 'POST', '/v1/locks/a', { ttlMs: 600_000 });
  const [left, other, next] = await Promise.all([1, 2, 3].map(() => open(front, 'holdfast.v1.json')));
  const positionOf = async (client: Client, lockToken?: string): Promise<unknown> => {
    client.ws.send(JSON.stringify({ id: 1, op: 'acquire', name: 'a', waitMs: 200_000, lockToken }));
    return (await message(client))['position'];
  };
  expect([await positionOf(left, TOKEN), await positionOf(other)]).toEqual([1, 2]);
  await owner.worker.restart();
  await until(() => owner.worker.attached === 2);
  left.ws.terminate();
  await until(() => owner.worker.attached === 1);
  expect(await positionOf(next, TOKEN)).toBe(1);
});

test('the waits of a dead process end with it, and nothing is granted to its clients', async () => {
  const [front, owner] = await start(2);
  mayLog(/not connected to a peer/);
  await call(owner, 'POST', '/v1/locks/a', { lockToken: TOKEN });
  const gone = call(front, 'POST', '/v1/locks/a', { waitMs: 60_000 }).catch(() => undefined);
  await until(() => owner.worker.attached === 1);
  front.stop();
  await gone;
  await until(() => owner.worker.attached === 0);
  await call(owner, 'DELETE', '/v1/locks/a', undefined, withToken);
  expect((await call(owner, 'GET', '/v1/locks/a')).body).toMatchObject({ held: false });
});
