/** Waits over HTTP and both kinds of sockets. */
import { afterEach, describe, expect, test } from 'vitest';
import { CODES } from '../../../src/platform/errors.ts';
import { Kind, OpFlag } from '../../../src/platform/op.ts';
import { Event, Section } from '../../../src/protocol/binary/response.ts';
import { call, expectProblem, TOKEN, TOKEN_BYTES } from '../rig/calls.ts';
import { slotsOf, startRig } from '../rig/rig.ts';
import { closeAndExpectQuiet, startSharedRig } from '../rig/shared-rig.ts';
import { binaryResponses, Client, frameOf, jsonResponses, open } from '../rig/sockets.ts';
import { until } from '../../../harness/patience.ts';
import { sleep, turnClock } from '../rig/turn-clock.ts';
import { rejecting } from '../rig/fate.ts';

const OTHER = Buffer.from('ffeeddccbbaa49888877665544332211', 'hex');
const NO_ID = 0xffff_ffff;
const rig = await startSharedRig();
let names = 0;

afterEach(() => closeAndExpectQuiet(rig));

/** Creates a lock that somebody holds. */
async function heldLock(): Promise<{ name: string; path: string; lockToken: string }> {
  const name = `wait-${names++}`;
  const { body } = await call(rig, 'POST', `/v1/locks/${name}`, {});
  return { name, path: `/v1/locks/${name}`, lockToken: body.lockToken as string };
}

const release = (path: string, lockToken: string) =>
  call(rig, 'DELETE', path, undefined, { 'holdfast-lock-token': lockToken });

const waitersOf = (name: string) => rig.worker.waiters.filter((of) => of === name).length;

describe('HTTP', () => {
  test('responds when the lock is granted, in queue order', async () => {
    const { name, path, lockToken } = await heldLock();
    const first = call(rig, 'POST', path, { waitMs: 60_000, owner: 'first' });
    await until(() => waitersOf(name) === 1);
    const second = call(rig, 'POST', path, { waitMs: 60_000, owner: 'second' });
    await until(() => waitersOf(name) === 2);
    await sleep(32);
    await release(path, lockToken);
    const granted = await first;
    expect(granted).toMatchObject({ status: 201, body: { name, owner: 'first' } });
    expect(granted.body.waitedMs).toBeGreaterThanOrEqual(30);
    await release(path, granted.body.lockToken as string);
    expect(await second).toMatchObject({ status: 201, body: { owner: 'second' } });
  });

  test('a wait that times out, and a wait on a free lock', async () => {
    const { name, path } = await heldLock();
    const waiting = call(rig, 'POST', path, { waitMs: 15_000 });
    await until(() => waitersOf(name) === 1);
    rig.worker.skip(15_100);
    const reply = await waiting;
    expectProblem(reply, 'wait_timeout');
    expect(reply.body).toMatchObject({ retryAfterMs: 250, queueLength: 0 });
    expect((await call(rig, 'POST', `/v1/locks/free-${names++}`, { waitMs: 60_000 })).status).toBe(201);
  });

  test('a client that goes away withdraws its wait', async () => {
    const { name, path, lockToken } = await heldLock();
    const abort = new AbortController();
    const headers = { 'content-type': 'application/json' };
    const body = JSON.stringify({ waitMs: 60_000 });
    const gone = fetch(rig.url + path, { method: 'POST', headers, body, signal: abort.signal });
    await until(() => waitersOf(name) === 1);
    abort.abort();
    await expect(gone).rejects.toThrow();
    await until(() => waitersOf(name) === 0);
    await release(path, lockToken);
    expect((await call(rig, 'GET', path)).body).toMatchObject({ held: false });
  });

  test('a lock granted to a client that has just disconnected is released if nobody knows its token', async () => {
    const { name, path, lockToken } = await heldLock();
    const abort = new AbortController();
    const init = { method: 'POST', headers: { 'content-type': 'application/json' }, signal: abort.signal };
    const gone = fetch(rig.url + path, { ...init, body: '{"waitMs":60000}' });
    await until(() => waitersOf(name) === 1);
    // The worker decides before the cancellation reaches it.
    rig.worker.silent = true;
    const released = release(path, lockToken);
    await until(() => rig.front.connections.open === 2);
    abort.abort();
    await expect(gone).rejects.toThrow();
    await sleep(30);
    rig.worker.speak();
    await released;
    await until(() => rig.worker.held.get(name) === undefined);
  });

  test('when a slot moves, the wait resumes its position', async () => {
    const { name, path, lockToken } = await heldLock();
    const waiting = call(rig, 'POST', path, { waitMs: 60_000, owner: 'patient' });
    await until(() => waitersOf(name) === 1);
    rig.own(false);
    await sleep(42);
    rig.own(true);
    await until(() => rig.worker.attached === 1);
    expect(waitersOf(name)).toBe(1);
    await release(path, lockToken);
    const reply = await waiting;
    expect(reply).toMatchObject({ status: 201, body: { owner: 'patient' } });
    expect(reply.body.waitedMs).toBeGreaterThanOrEqual(40);
  });
});

describe('holdfast.v1.json', () => {
  test('reports the queue position, then the grant', async () => {
    const { name, path, lockToken } = await heldLock();
    const client = await open(rig, 'holdfast.v1.json');
    client.ws.send(JSON.stringify({ id: 'w', op: 'acquire', name, waitMs: 60_000, lockToken: TOKEN }));
    expect(JSON.parse((await client.frame()).toString())).toEqual({ event: 'queued', id: 'w', position: 1 });
    await release(path, lockToken);
    expect(await jsonResponses(client, 1)).toMatchObject([{ id: 'w', status: 201, lockToken: TOKEN, name }]);
  });

  test('the events and responses of an array arrive in order', async () => {
    const { name, path, lockToken } = await heldLock();
    const client = await open(rig, 'holdfast.v1.json');
    const one = { op: 'acquire', name, waitMs: 60_000 };
    client.ws.send(
      JSON.stringify([
        { id: 1, ...one },
        { id: 2, op: 'get', name },
        { id: 3, ...one },
      ]),
    );
    const frames: unknown[] = [];
    while (frames.flat().length < 3) frames.push(JSON.parse((await client.frame()).toString()));
    expect(frames.flat()).toEqual(
      expect.arrayContaining([
        { event: 'queued', id: 1, position: 1 },
        { event: 'queued', id: 3, position: 2 },
        expect.objectContaining({ id: 2, status: 200, queueLength: 1 }),
      ]),
    );
    // Responses to an array come in arrays, events do not.
    for (const frame of frames) {
      for (const one of [frame].flat()) {
        expect(Array.isArray(frame)).toBe(!('event' in (one as object)));
      }
    }
    await release(path, lockToken);
    expect(await jsonResponses(client, 1)).toMatchObject([{ id: 1, status: 201 }]);
  });

  test('cancel completes the request that it names, and frees its id', async () => {
    const { name } = await heldLock();
    const client = await open(rig, 'holdfast.v1.json');
    const wait = JSON.stringify({ id: 1, op: 'acquire', name, waitMs: 60_000 });
    client.ws.send(wait);
    await client.frame();
    client.ws.send(wait);
    expect(await jsonResponses(client, 1)).toMatchObject([{ id: null, status: 400 }]);
    client.ws.send(
      JSON.stringify([
        { op: 'cancel', id: 1 },
        { op: 'cancel', id: 2 },
      ]),
    );
    expect(await jsonResponses(client, 1)).toMatchObject([
      { id: 1, status: 409, code: 'cancelled', retryable: false },
    ]);
    expect(waitersOf(name)).toBe(0);
    client.ws.send(wait);
    expect(JSON.parse((await client.frame()).toString())).toMatchObject({ event: 'queued', id: 1 });
    client.ws.send('{"op":"cancel","id":1}');
    expect(await jsonResponses(client, 1)).toMatchObject([{ id: 1, status: 409 }]);
    await sleep(20);
    expect(client.frames).toEqual([]);
  });

  test('cancel loses against a grant', async () => {
    const { name, path, lockToken } = await heldLock();
    const client = await open(rig, 'holdfast.v1.json');
    client.ws.send(JSON.stringify({ id: 1, op: 'acquire', name, waitMs: 60_000 }));
    await client.frame();
    rig.worker.silent = true;
    const released = release(path, lockToken);
    await until(() => rig.front.connections.open === 2);
    client.ws.send('{"op":"cancel","id":1}');
    await sleep(30);
    rig.worker.speak();
    await released;
    expect(await jsonResponses(client, 1)).toMatchObject([{ id: 1, status: 201 }]);
    await sleep(20);
    expect(client.frames).toEqual([]);
  });

  test('a socket that closes withdraws its waits and keeps its locks', async () => {
    const { name } = await heldLock();
    const client = await open(rig, 'holdfast.v1.json');
    client.ws.send(JSON.stringify({ id: 0, op: 'acquire', name: `${name}-kept` }));
    await jsonResponses(client, 1);
    for (const id of [1, 2, 3]) {
      client.ws.send(JSON.stringify({ id, op: 'acquire', name, waitMs: 60_000 }));
      await client.frame();
    }
    expect(waitersOf(name)).toBe(3);
    client.ws.terminate();
    await until(() => waitersOf(name) === 0);
    expect(rig.worker.held.has(`${name}-kept`)).toBe(true);
  });
});

describe('holdfast.v1.bin', () => {
  test('responds with status 100 and then the final status, under the id of the request', async () => {
    const { name, path, lockToken } = await heldLock();
    const client = await open(rig, 'holdfast.v1.bin');
    client.ws.send(
      frameOf({ id: 7, name, waitMs: 60_000 }, { id: 8, name, waitMs: 60_000, token: TOKEN_BYTES }),
    );
    const queued = await binaryResponses(client, 2);
    expect(queued.map(({ id, status, sections }) => [id, status, sections])).toEqual([
      [7, Event.queued, Section.queue],
      [8, Event.queued, Section.queue],
    ]);
    expect(queued.map(({ response }) => response.queueLength)).toEqual([1, 2]);
    await release(path, lockToken);
    const [granted] = await binaryResponses(client, 1);
    expect(granted).toMatchObject({ id: 7, status: 201, sections: Section.claim | Section.token });
    await release(path, granted.lockToken);
    expect((await binaryResponses(client, 1))[0]).toMatchObject({
      id: 8,
      status: 201,
      sections: Section.claim,
    });
  });

  test('cancel has no response of its own, even if there is nothing to cancel', async () => {
    const { name } = await heldLock();
    const client = await open(rig, 'holdfast.v1.bin');
    client.ws.send(frameOf({ id: 7, name, waitMs: 60_000 }));
    await binaryResponses(client, 1);
    client.ws.send(
      frameOf({ kind: Kind.cancel, id: 7 }, { kind: Kind.cancel, id: 99 }, { kind: Kind.get, id: 9, name }),
    );
    const responses = await binaryResponses(client, 2);
    expect(responses.map(({ id, code }) => [id, code]).sort()).toEqual([
      [7, CODES.cancelled.wire],
      [9, 0],
    ]);
    expect(waitersOf(name)).toBe(0);
  });

  test('an id can be reused only after its request has completed', async () => {
    const { name } = await heldLock();
    const client = await open(rig, 'holdfast.v1.bin');
    client.ws.send(frameOf({ id: 7, name, waitMs: 60_000 }, { id: 7, name, waitMs: 60_000, token: OTHER }));
    const responses = await binaryResponses(client, 2);
    const byId = new Map(responses.map((response) => [response.id, response]));
    expect(byId.get(NO_ID)).toMatchObject({ status: 400, code: CODES.bad_request.wire });
    expect(byId.get(7)).toMatchObject({ status: Event.queued });
    expect(waitersOf(name)).toBe(1);
    for (let round = 0; round < 3; round++) {
      client.ws.send(frameOf({ kind: Kind.cancel, id: 7 }));
      expect((await binaryResponses(client, 1))[0]).toMatchObject({ id: 7, code: CODES.cancelled.wire });
      client.ws.send(frameOf({ id: 7, name, waitMs: 60_000 }));
      expect((await binaryResponses(client, 1))[0]).toMatchObject({ id: 7, status: Event.queued });
    }
    // A response to the earlier wait would have ended this one.
    expect(waitersOf(name)).toBe(1);
  });

  test('a wait does not count toward the check for overdue requests', async () => {
    const { name } = await heldLock();
    const short = await startRig({ requestTimeoutMs: 100 });
    const client = await Client.open(short.url, 'holdfast.v1.bin');
    try {
      await call(short, 'POST', `/v1/locks/${name}`, {});
      client.ws.send(frameOf({ id: 7, name, waitMs: 60_000 }, { kind: Kind.watch, id: 8, name }));
      await binaryResponses(client, 2);
      const end = turnClock.now() + 2_500;
      for (let id = 100; turnClock.now() < end; id++) {
        client.ws.send(frameOf({ kind: Kind.get, id, name }));
        await sleep(50);
      }
      expect(client.closed).toBeUndefined();
      expect(short.front.connections.open).toBe(2);
    } finally {
      client.ws.terminate();
      short.stop();
    }
  });

  test('a socket that closes withdraws its waits', async () => {
    const { name } = await heldLock();
    const client = await open(rig, 'holdfast.v1.bin');
    client.ws.send(frameOf({ id: 7, name, waitMs: 60_000 }, { kind: Kind.watch, id: 8, name }));
    await binaryResponses(client, 2);
    client.ws.terminate();
    await until(() => rig.worker.waiters.length + rig.worker.watchers === 0);
  });

  test('when the outcome of a wait is unknown, the generated token is returned', async () => {
    const { name } = await heldLock();
    const client = await open(rig, 'holdfast.v1.bin');
    rig.worker.fate = rejecting('outcome_unknown');
    client.ws.send(frameOf({ id: 7, name, waitMs: 100 }));
    const [response] = await binaryResponses(client, 1);
    expect(response).toMatchObject({ id: 7, code: CODES.outcome_unknown.wire, sections: Section.token });
    expect(response.lockToken).toMatch(/^[0-9a-f-]{36}$/);
  });
});

test('waiters over all three protocols share a queue, and survive a slot move', async () => {
  const { name, path, lockToken } = await heldLock();
  const [json, binary] = [await open(rig, 'holdfast.v1.json'), await open(rig, 'holdfast.v1.bin')];
  json.ws.send(JSON.stringify({ id: 1, op: 'acquire', name, waitMs: 60_000 }));
  await json.frame();
  binary.ws.send(frameOf({ id: 2, name, waitMs: 60_000, flags: OpFlag.full }));
  await binaryResponses(binary, 1);
  const http = call(rig, 'POST', path, { waitMs: 60_000 });
  await until(() => waitersOf(name) === 3);
  for (const i of [0, 1]) rig.announce(i, 'lost', slotsOf(i));
  await until(() => rig.worker.attached === 0);
  for (const i of [0, 1]) rig.announce(i, 'owned', slotsOf(i));
  await until(() => rig.worker.attached === 3);
  await release(path, lockToken);
  const frames: Record<string, unknown>[] = [];
  while (frames.at(-1)?.status === undefined) frames.push(JSON.parse((await json.frame()).toString()));
  expect(frames.at(-1)).toMatchObject({ id: 1, status: 201 });
  await release(path, frames.at(-1)!.lockToken as string);
  const responses = await binaryResponses(binary, 2);
  expect(responses.map(({ id, status }) => [id, status])).toEqual([
    [2, Event.queued],
    [2, 201],
  ]);
  await release(path, responses[1].lockToken);
  expect((await http).status).toBe(201);
});

describe.each([
  {
    protocol: 'holdfast.v1.bin',
    wait: (name: string) => frameOf({ id: 7, name, waitMs: 60_000 }),
    cancel: frameOf({ kind: Kind.cancel, id: 7 }),
    responses: binaryResponses,
  },
  {
    protocol: 'holdfast.v1.json',
    wait: (name: string) => JSON.stringify({ id: 'w', op: 'acquire', name, waitMs: 60_000 }),
    cancel: '{"id":"w","op":"cancel"}',
    responses: jsonResponses,
  },
])('a wait without a first response, over $protocol,', ({ protocol, wait, cancel, responses }) => {
  const tracked = () => rig.front.core.coordinators.waits['all'].size;

  async function begin(name: string): Promise<Client> {
    await until(() => tracked() === 0);
    const client = await open(rig, protocol);
    rig.worker.silent = true;
    client.ws.send(wait(name));
    await until(() => rig.front.connections.open === 1);
    expect(tracked()).toBe(0);
    return client;
  }

  test('frees its id with the grant', async () => {
    const client = await begin(`free-${names++}`);
    rig.worker.speak();
    expect(await responses(client, 1)).toMatchObject([{ status: 201 }]);
    client.ws.send(wait(`free-${names++}`));
    expect(await responses(client, 1)).toMatchObject([{ status: 201 }]);
  });

  test('can be cancelled', async () => {
    const { name } = await heldLock();
    const client = await begin(name);
    client.ws.send(cancel);
    await until(() => tracked() === 1);
    rig.worker.speak();
    expect(await responses(client, 1)).toMatchObject([{ status: 409 }]);
    expect(waitersOf(name)).toBe(0);
  });

  test('has its lock released if the socket closes and nobody knows the token', async () => {
    const name = `free-${names++}`;
    (await begin(name)).ws.terminate();
    await until(() => tracked() === 1);
    const kinds: number[] = [];
    rig.worker.onOp = ({ kind }) => void kinds.push(kind);
    rig.worker.speak();
    await until(() => kinds.includes(Kind.release));
    expect(rig.worker.held.has(name)).toBe(false);
  });
});
