/** Watches, and the events that sockets get about their claims. */
import { afterEach, describe, expect, test } from 'vitest';
import { CODES } from '../../../src/platform/errors.ts';
import { Kind, OpFlag } from '../../../src/platform/op.ts';
import { Event, Section } from '../../../src/protocol/binary/response.ts';
import { call, expectProblem, PAST_TTL_MS, TOKEN, TOKEN_BYTES } from '../rig/calls.ts';
import { closeAndExpectQuiet, startSharedRig } from '../rig/shared-rig.ts';
import { binaryResponses, frameOf, jsonResponses, open, message } from '../rig/sockets.ts';
import { until } from '../../../harness/patience.ts';
import { sleep } from '../rig/turn-clock.ts';
import { setLimits } from '../../worker/rig.ts';
import { rejecting } from '../rig/fate.ts';

const NO_ID = 0xffff_ffff;
const rig = await startSharedRig();
let names = 0;

afterEach(() => closeAndExpectQuiet(rig));

const fresh = (): string => `watched-${names++}`;
const path = (name: string): string => `/v1/locks/${name}`;
const acquire = (name: string) => call(rig, 'POST', path(name), { lockToken: TOKEN });
const release = (name: string) =>
  call(rig, 'DELETE', path(name), undefined, { 'holdfast-lock-token': TOKEN });

test.each([
  ['standingMax', 'json'],
  ['standingMax', 'bin'],
  ['socketStandingMax', 'json'],
  ['socketStandingMax', 'bin'],
])('watches that reach %s leave room for waits: %s', async (limit, protocol) => {
  setLimits({ [limit]: 2 });
  const client = await open(rig, `holdfast.v1.${protocol}`);
  const statusOf = async (id: number, op: 'watch' | 'acquire'): Promise<number> => {
    const request = { id, name: fresh(), ...(op === 'acquire' && { waitMs: 60_000 }) };
    client.ws.send(
      protocol === 'bin' ? frameOf({ ...request, kind: Kind[op] }) : JSON.stringify({ ...request, op }),
    );
    for (;;) {
      const [response] = await (protocol === 'bin' ? binaryResponses : jsonResponses)(client, 1);
      if (response.id === id) return response.status;
    }
  };
  for (const id of [1, 2]) expect(await statusOf(id, 'watch')).toBeLessThanOrEqual(200);
  expect([await statusOf(3, 'watch'), await statusOf(4, 'acquire')]).toEqual([503, 201]);
  expect(rig.logged.splice(0).filter((line) => !line.includes('limit of watches'))).toEqual([]);
});

describe('watch over JSON', () => {
  test('one response, then the state, then every change, until unwatch', async () => {
    const name = fresh();
    const client = await open(rig, 'holdfast.v1.json');
    client.ws.send(JSON.stringify({ id: 1, op: 'watch', name }));
    expect(await message(client)).toEqual({ id: 1, status: 200 });
    expect(await message(client)).toMatchObject({ event: 'changed', name, held: false, queueLength: 0 });
    await acquire(name);
    const held = await message(client);
    expect(held).toMatchObject({ event: 'changed', name, held: true, mode: 'exclusive' });
    expect(held).not.toHaveProperty('id');
    await release(name);
    expect(await message(client)).toMatchObject({ event: 'changed', held: false });
    client.ws.send(JSON.stringify({ id: 2, op: 'unwatch', name }));
    expect(await message(client)).toEqual({ id: 2, status: 200 });
    await until(() => rig.worker.watchers === 0);
    await acquire(name);
    await sleep(20);
    expect(client.frames).toEqual([]);
    client.ws.send(JSON.stringify({ id: 3, op: 'unwatch', name }));
    expect(await message(client)).toEqual({ id: 3, status: 200 });
  });

  test('its id is free once it is registered; watching the same name again starts with the state, once', async () => {
    const name = fresh();
    const client = await open(rig, 'holdfast.v1.json');
    for (let round = 0; round < 3; round++) {
      client.ws.send(JSON.stringify({ id: 1, op: 'watch', name }));
      expect(await message(client)).toEqual({ id: 1, status: 200 });
      expect(await message(client)).toMatchObject({ event: 'changed', held: false });
    }
    await acquire(name);
    expect(await message(client)).toMatchObject({ event: 'changed', held: true });
    await sleep(20);
    expect(client.frames).toEqual([]);
    expect(rig.worker.watchers).toBe(1);
  });

  test('in an array, its response comes in an array, before its first event', async () => {
    const client = await open(rig, 'holdfast.v1.json');
    client.ws.send(
      JSON.stringify([
        { id: 1, op: 'watch', name: fresh() },
        { id: 2, op: 'watch', name: fresh() },
      ]),
    );
    const frames: unknown[] = [];
    while (frames.flat().length < 4) frames.push(await message(client));
    const flat = frames.flat() as Record<string, unknown>[];
    expect(flat.map(({ id, event }) => id ?? event).sort()).toEqual([1, 2, 'changed', 'changed']);
    expect(flat[0]).toMatchObject({ status: 200 });
    expect(frames.filter((frame) => !Array.isArray(frame)).length).toBe(2);
  });

  test('continues after a slot move, and reports no state twice', async () => {
    const name = fresh();
    const client = await open(rig, 'holdfast.v1.json');
    client.ws.send(JSON.stringify({ id: 1, op: 'watch', name }));
    await message(client);
    await message(client);
    rig.own(false);
    await sleep(40);
    rig.own(true);
    await until(() => rig.worker.watchers === 1);
    await sleep(20);
    expect(client.frames).toEqual([]);
    await acquire(name);
    expect(await message(client)).toMatchObject({ event: 'changed', held: true });
  });

  test('that cannot be registered is rejected, and leaves nothing behind', async () => {
    const client = await open(rig, 'holdfast.v1.json');
    rig.worker.fate = rejecting('overloaded');
    client.ws.send(JSON.stringify({ id: 1, op: 'watch', name: fresh() }));
    expect(await message(client)).toMatchObject({ id: 1, status: 503, code: 'overloaded' });
    rig.worker.fate = rejecting();
    rig.worker.silent = true;
    const name = fresh();
    client.ws.send(JSON.stringify({ id: 1, op: 'watch', name }));
    await sleep(20);
    client.ws.send(JSON.stringify({ id: 2, op: 'unwatch', name }));
    const responses = await jsonResponses(client, 2);
    expect(responses.map(({ id, status }) => [id, status]).sort()).toEqual([
      [1, 409],
      [2, 200],
    ]);
    rig.worker.speak();
  });
});

describe('watch over the binary protocol', () => {
  test('states under its id, until it is cancelled', async () => {
    const name = fresh();
    const client = await open(rig, 'holdfast.v1.bin');
    client.ws.send(frameOf({ kind: Kind.watch, id: 5, name }));
    expect((await binaryResponses(client, 1))[0]).toMatchObject({
      id: 5,
      status: Event.changed,
      sections: Section.state,
    });
    await acquire(name);
    const [held] = await binaryResponses(client, 1);
    expect([held.id, held.status, held.response.holderCount]).toEqual([5, Event.changed, 1]);
    client.ws.send(frameOf({ kind: Kind.cancel, id: 5 }));
    expect((await binaryResponses(client, 1))[0]).toMatchObject({ id: 5, code: CODES.cancelled.wire });
    await until(() => rig.worker.watchers === 0);
    client.ws.send(frameOf({ kind: Kind.watch, id: 5, name }));
    expect((await binaryResponses(client, 1))[0]).toMatchObject({ id: 5, status: Event.changed });
  });
});

describe('a lock holder is notified', () => {
  test('over JSON, that somebody waits for it, and that it is lost', async () => {
    const name = fresh();
    const client = await open(rig, 'holdfast.v1.json');
    client.ws.send(JSON.stringify({ id: 1, op: 'acquire', name, lockToken: TOKEN }));
    await jsonResponses(client, 1);
    const waiting = call(rig, 'POST', path(name), { waitMs: 60_000 });
    expect(await message(client)).toEqual({ event: 'contended', name });
    rig.worker.skip(PAST_TTL_MS);
    expect(await message(client)).toEqual({ event: 'lost', name, lockToken: TOKEN, reason: 'expired' });
    expect((await waiting).status).toBe(201);
  });

  test('also if the socket renewed the lock but did not acquire it', async () => {
    const name = fresh();
    await acquire(name);
    const client = await open(rig, 'holdfast.v1.json');
    client.ws.send(JSON.stringify({ id: 1, op: 'renew', name, lockToken: TOKEN }));
    await jsonResponses(client, 1);
    await call(rig, 'DELETE', `${path(name)}?force=true&reason=because`);
    expect(await message(client)).toEqual({ event: 'lost', name, lockToken: TOKEN, reason: 'forced' });
  });

  test('over the binary protocol, if it asked for that', async () => {
    const [withEvents, withoutEvents] = [fresh(), fresh()];
    const client = await open(rig, 'holdfast.v1.bin');
    client.ws.send(
      frameOf(
        { id: 1, name: withEvents, token: TOKEN_BYTES, flags: OpFlag.events },
        { id: 2, name: withoutEvents, token: TOKEN_BYTES },
      ),
    );
    await binaryResponses(client, 2);
    rig.worker.skip(PAST_TTL_MS);
    expect(await binaryResponses(client, 1)).toMatchObject([
      { id: NO_ID, status: Event.expired, lockToken: TOKEN, detail: withEvents },
    ]);
    // The response to a later request comes after any further event.
    client.ws.send(frameOf({ kind: Kind.get, id: 3, name: withoutEvents }));
    expect(await binaryResponses(client, 1)).toMatchObject([{ id: 3, response: { holderCount: 0 } }]);
    // An event is not a response, so the count of open requests stays correct.
    expect(rig.front.connections.open).toBe(0);
  });

  test('of nothing once its socket is closed', async () => {
    const name = fresh();
    const client = await open(rig, 'holdfast.v1.json');
    client.ws.send(JSON.stringify({ id: 1, op: 'acquire', name, lockToken: TOKEN }));
    await jsonResponses(client, 1);
    client.ws.terminate();
    await client.end();
    await until(() => rig.front.sockets === 0);
    rig.worker.skip(PAST_TTL_MS);
  });
});

describe('force', () => {
  test('releases whoever holds it, and says how many', async () => {
    const name = fresh();
    await acquire(name);
    expect((await call(rig, 'DELETE', `${path(name)}?force=true&reason=stuck`)).body).toEqual({
      released: 1,
    });
    expect((await call(rig, 'DELETE', `${path(name)}?reason=stuck&force=true`)).body).toEqual({
      released: 0,
    });
  });

  test('or only the claim with the given fencing token', async () => {
    const name = fresh();
    const { fencingToken } = (await acquire(name)).body as { fencingToken: number };
    const at = `${path(name)}?force=true&reason=stuck&fencingToken=`;
    expectProblem(await call(rig, 'DELETE', at + (fencingToken + 1)), 'not_held');
    expect((await call(rig, 'DELETE', at + fencingToken)).body).toEqual({ released: 1 });
    expectProblem(await call(rig, 'DELETE', at + fencingToken), 'not_held');
  });

  test('is sent only once, because a retry could hit another holder', async () => {
    rig.worker.fate = rejecting('outcome_unknown');
    const before = rig.worker.ops;
    expectProblem(await call(rig, 'DELETE', `${path(fresh())}?force=true&reason=x`), 'outcome_unknown');
    await sleep(60);
    expect(rig.worker.ops).toBe(before + 1);
  });

  test('over the binary protocol', async () => {
    const name = fresh();
    await acquire(name);
    const client = await open(rig, 'holdfast.v1.bin');
    client.ws.send(frameOf({ kind: Kind.force, id: 4, name, metadata: 'stuck' }));
    const [response] = await binaryResponses(client, 1);
    expect([response.id, response.status, response.response.queueLength]).toEqual([4, 200, 1]);
  });
});
