/** Acquires on a binary socket in a slot that their session has joined. They begin untracked. */
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { CODES } from '../../../src/platform/errors.ts';
import { Kind } from '../../../src/platform/op.ts';
import { Event } from '../../../src/protocol/binary/response.ts';
import { Sessions } from '../../../src/api/multi-step/sessions/sessions.ts';
import { until } from '../../../harness/patience.ts';
import { call } from '../rig/calls.ts';
import { type Rig, startRig } from '../rig/rig.ts';
import { binaryResponses, type Client, closeClients, frameOf, open } from '../rig/sockets.ts';

const session = 'session-0123456789abcdef';
const [HELD, FREE] = ['{slot}held', '{slot}free'];
let rig: Rig;
let client: Client;

async function openSession(): Promise<void> {
  const opened = await call(rig, 'POST', '/v1/sessions', { sessionId: session, ttlMs: 60_000 });
  expect(opened.status).toBe(201);
}

async function acquire(name: string, waitMs: number): Promise<object> {
  client.ws.send(frameOf({ id: 7, name, session, waitMs }));
  return (await binaryResponses(client, 1))[0];
}

beforeEach(async () => {
  rig = await startRig({ requestTimeoutMs: 1_000 });
  await openSession();
  client = await open(rig, 'holdfast.v1.bin');
  expect(await acquire(HELD, 0)).toMatchObject({ status: 201 });
});

afterEach(async () => {
  vi.restoreAllMocks();
  await closeClients();
  await until(() => rig.front.connections.open === 0);
  rig.stop();
});

describe.each([0, 60_000])('with waitMs %i', (waitMs) => {
  test('a free lock is granted without the coordinator', async () => {
    const spies = [vi.spyOn(Sessions.prototype, 'submit'), vi.spyOn(Sessions.prototype, 'adopt')];
    expect(await acquire(FREE, waitMs)).toMatchObject({ id: 7, status: 201 });
    for (const spy of spies) expect(spy).not.toHaveBeenCalled();
  });

  test('is sent again if the slot was moving', async () => {
    let attempts = 0;
    rig.worker.fate = () => (attempts++ === 0 ? { delayMs: 0, reject: 'moving' } : undefined);
    expect(await acquire(FREE, waitMs)).toMatchObject({ id: 7, status: 201 });
    expect(attempts).toBe(2);
  });

  test('passes on a rejection by routing', async () => {
    vi.spyOn(rig.routing, 'submit').mockImplementationOnce(({ connection, id }) =>
      rig.front.connections.reject(connection, id, 'overloaded'),
    );
    expect(await acquire(FREE, waitMs)).toMatchObject({ id: 7, code: CODES.overloaded.wire });
  });

  test('joins again if only the stub is gone', async () => {
    await rig.worker.reset();
    await openSession();
    expect(await acquire(FREE, waitMs)).toMatchObject({ id: 7, status: 201 });
  });

  test('reports the end of the session', async () => {
    await rig.worker.reset();
    expect(await acquire(FREE, waitMs)).toMatchObject({ id: 7, code: CODES.session_ended.wire });
  });

  test('has an unknown outcome at shutdown', async () => {
    rig.worker.silent = true;
    const response = acquire(FREE, waitMs);
    await until(() => rig.front.connections.open === 1);
    rig.front.connections.shutDown();
    expect(await response).toMatchObject({ id: 7, code: CODES.outcome_unknown.wire });
  });
});

test('has an unknown outcome if the worker does not respond', async () => {
  rig.worker.silent = true;
  expect(await acquire(FREE, 0)).toMatchObject({ id: 7, code: CODES.outcome_unknown.wire });
});

test('a queued wait can be cancelled, and ends with its socket', async () => {
  expect(await acquire(HELD, 60_000)).toMatchObject({ id: 7, status: Event.queued });
  client.ws.send(frameOf({ kind: Kind.cancel, id: 7 }));
  expect(await binaryResponses(client, 1)).toMatchObject([{ id: 7, code: CODES.cancelled.wire }]);
  expect(await acquire(HELD, 60_000)).toMatchObject({ id: 7, status: Event.queued });
  client.ws.terminate();
  await until(() => rig.worker.waiters.length === 0);
});
