import * as fc from 'fast-check';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { CODES } from '../../../../src/platform/errors.ts';
import { LIMITS } from '../../../../src/platform/limits.ts';
import { Kind, OpFlag, PING } from '../../../../src/platform/op.ts';
import { Section } from '../../../../src/protocol/binary/response.ts';
import { closeAndExpectQuiet, startSharedRig } from '../../rig/shared-rig.ts';
import { binaryResponses, Client, frameOf, open } from '../../rig/sockets.ts';
import { until } from '../../../../harness/patience.ts';
import { setLimits } from '../../../worker/rig.ts';
import { sleep } from '../../rig/turn-clock.ts';

const NO_ID = 0xffff_ffff;
const TOKEN = Buffer.from('00112233445566778899aabbccddeeff', 'hex');
const rig = await startSharedRig();
let client: Client;
let names = 0;

beforeEach(async () => {
  client = await open(rig, 'holdfast.v1.bin');
});

afterEach(() => closeAndExpectQuiet(rig));

test('a lock from acquire to release', async () => {
  const name = `bin-${names++}`;
  client.ws.send(frameOf({ id: 1, name, flags: OpFlag.full, owner: 'me', ttlMs: 5_000 }));
  const [taken] = await binaryResponses(client, 1);
  expect(taken).toMatchObject({
    id: 1,
    status: 201,
    code: 0,
    sections: Section.claim | Section.token | Section.labels,
    owner: 'me',
  });
  expect(taken.lockToken).toMatch(/^[0-9a-f-]{36}$/);
  const { lockToken: token, fencingToken } = taken;
  client.ws.send(frameOf({ id: 2, name, token: TOKEN }, { id: 3, name, token }));
  const [held, again] = await binaryResponses(client, 2);
  expect(held).toMatchObject({
    id: 2,
    status: 409,
    code: CODES.lock_held.wire,
    sections: Section.holder | Section.queue,
    owner: 'me',
    fencingToken,
  });
  expect(again).toMatchObject({ id: 3, status: 200, sections: Section.claim, fencingToken });
  client.ws.send(
    frameOf(
      { kind: Kind.renew, id: 4, name, token },
      { kind: Kind.get, id: 5, name },
      { kind: Kind.verify, id: 6, name, fencingToken },
      { kind: Kind.verify, id: 7, name, token: TOKEN },
      { kind: Kind.release, id: 8, name, token },
      { kind: Kind.release, id: 9, name, token },
    ),
  );
  const responses = await binaryResponses(client, 6);
  expect(responses.map(({ id, status }) => [id, status])).toEqual([
    [4, 200],
    [5, 200],
    [6, 200],
    [7, 200],
    [8, 204],
    [9, 410],
  ]);
  expect([responses[2].response.current, responses[3].response.current]).toEqual([true, false]);
});

test('the requests of one turn form one batch, and the responses of one round form one frame', async () => {
  const before = rig.worker.batches;
  client.ws.send(
    frameOf(...Array.from({ length: 64 }, (_, id) => ({ id, name: `turn-${names}-${id}`, token: TOKEN }))),
  );
  await until(() => client.frames.length > 0);
  expect(rig.worker.batches - before).toBe(1);
  expect((await binaryResponses(client, 64)).map(({ status }) => status)).toEqual(new Array(64).fill(201));
  expect(client.frames.length).toBe(0);
});

test('the front responds to a ping itself', async () => {
  rig.worker.silent = true;
  client.ws.send(frameOf({ kind: PING, id: 77 }));
  expect(await binaryResponses(client, 1)).toMatchObject([{ id: 77, status: 200, code: 0, sections: 0 }]);
});

test('an invalid request fails alone, with a reason', async () => {
  client.ws.send(
    frameOf({ id: 1, name: '.' }, { kind: Kind.get, id: 2, name: 'fine' }, { id: 3, name: 'a', ttlMs: 5 }),
  );
  const responses = await binaryResponses(client, 3);
  const byId = new Map(responses.map((response) => [response.id, response]));
  expect(byId.get(1)).toMatchObject({ status: 400, code: CODES.bad_request.wire, sections: Section.detail });
  expect(byId.get(1)?.detail).toContain('"."');
  expect(byId.get(2)).toMatchObject({ status: 200 });
  expect(byId.get(3)?.detail).toContain('ttlMs');
});

describe('an unreadable frame closes the socket with a reason', () => {
  test('sizes that do not add up: nothing of the frame is done', async () => {
    const frame = frameOf({ id: 1, name: 'never' }, { id: 2, name: 'never-too' });
    frame.writeUInt16LE(frame.readUInt16LE(0) + 1, 0);
    const before = rig.worker.ops;
    client.ws.send(frame);
    expect(await binaryResponses(client, 1)).toMatchObject([
      { id: NO_ID, status: 400, code: CODES.bad_request.wire },
    ]);
    expect((await client.end()).code).toBe(1007);
    expect(rig.worker.ops).toBe(before);
  });

  test('an empty frame', async () => {
    client.ws.send(Buffer.alloc(0));
    expect((await binaryResponses(client, 1))[0].id).toBe(NO_ID);
    expect((await client.end()).code).toBe(1007);
  });

  test('a text frame', async () => {
    client.ws.send('{"id":1,"op":"ping"}');
    expect((await binaryResponses(client, 1))[0]).toMatchObject({ id: NO_ID, status: 400 });
    expect((await client.end()).code).toBe(1003);
  });

  test('a frame over the limit', async () => {
    client.ws.send(Buffer.alloc(LIMITS.frameBytesMax + 1));
    expect((await binaryResponses(client, 1))[0]).toMatchObject({
      id: NO_ID,
      status: 413,
      code: CODES.too_large.wire,
    });
    expect((await client.end()).code).toBe(1009);
  });

  test('a frame of exactly the limit is accepted', async () => {
    const one = frameOf({ kind: Kind.get, id: 5, name: 'n'.repeat(502) });
    expect(one.length).toBe(512);
    client.ws.send(Buffer.concat(new Array<Buffer>(LIMITS.frameBytesMax / 512).fill(one)));
    expect((await binaryResponses(client, 2_048)).every(({ id, status }) => id === 5 && status === 200)).toBe(
      true,
    );
  });
});

test('arbitrary frames get responses or close the socket, and never affect the next one', async () => {
  const frames = await fc.sample(fc.uint8Array({ maxLength: 200 }), { numRuns: 150 });
  for (const [i, bytes] of frames.entries()) {
    // Half of the frames begin with a valid size, to get further in the parser.
    if (i % 2 === 0 && bytes.length >= 8)
      new DataView(bytes.buffer, bytes.byteOffset).setUint16(0, bytes.length, true);
    const other = await Client.open(rig.url, 'holdfast.v1.bin');
    other.ws.send(bytes);
    other.ws.send(frameOf({ kind: PING, id: 4_242 }));
    await until(() => other.closed !== undefined || other.frames.length >= 1);
    other.ws.close();
    await other.end();
  }
  client.ws.send(frameOf({ kind: PING, id: 1 }));
  expect((await binaryResponses(client, 1))[0].status).toBe(200);
});

test('requests over the limit are rejected by id, and the socket stays open', async () => {
  rig.worker.silent = true;
  const count = 16;
  setLimits({ socketRequestsMax: 8 * count });
  const frame = frameOf(...Array.from({ length: count }, (_, id) => ({ kind: Kind.get, id, name: 'a' })));
  for (let open = count; open <= LIMITS.socketRequestsMax; open += count) {
    client.ws.send(frame);
    await until(() => expect(rig.front.connections.open).toBe(open));
  }
  client.ws.send(frameOf({ kind: Kind.get, id: 99, name: 'a' }, { kind: Kind.get, id: 100, name: 'a' }));
  const responses = await binaryResponses(client, 2);
  expect(responses.map(({ id, status, code }) => [id, status, code])).toEqual([
    [99, 503, CODES.overloaded.wire],
    [100, 503, CODES.overloaded.wire],
  ]);
  expect(responses[0].response.retryAfterMs).toBe(LIMITS.retryAfterMs);
  expect(rig.front.connections.open).toBe(LIMITS.socketRequestsMax);
  await until(() => rig.logged.length > 0);
  expect(rig.logged.splice(0)).toEqual(['overloaded: shedding requests of the heaviest callers']);
  rig.worker.speak();
});

test('a reader that does not read is closed and costs a bounded amount of memory', async () => {
  const { ws } = client;
  const name = 'n'.repeat(500);
  client.ws.send(
    frameOf({ id: 1, name, owner: 'o'.repeat(256), metadata: JSON.stringify({ a: 'x'.repeat(1_000) }) }),
  );
  await binaryResponses(client, 1);
  // From here on, data for the client stays in its kernel buffer.
  ws.pause();
  const frame = frameOf(...Array.from({ length: 1_000 }, (_, id) => ({ kind: Kind.get, id, name })));
  for (let i = 0; i < 60 && rig.front.sockets > 0; i++) {
    ws.send(frame);
    await sleep(10);
  }
  await until(() => expect(rig.front.sockets).toBe(0));
  ws.resume();
  ws.terminate();
});
