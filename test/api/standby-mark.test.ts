/** The mark of a wait that lasts for ever by design, on its way from each protocol to the worker. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { until } from '../../harness/patience.ts';
import { writeRequest } from '../../loadtest/frames/write-request.ts';
import { Kind } from '../../src/platform/op.ts';
import { GrowingBytes } from '../../src/protocol/bytes.ts';
import { opOf } from '../lock/slot-rig.ts';
import { call, expectProblem, TOKEN } from './rig/calls.ts';
import { give, introduce, type Rig, startRig } from './rig/rig.ts';
import { binaryResponses, Client, jsonResponses } from './rig/sockets.ts';

const FLAGS_AT = 3;
const STANDBY_BIT = 64;

let owner: Rig;
let forwarder: Rig;
/** By lock name: whether the acquire that reached the owner's worker was marked. */
const arrived = new Map<string, boolean>();
let names = 0;

beforeAll(async () => {
  owner = await startRig({ process: 1 });
  forwarder = await startRig({ process: 2, owned: false });
  introduce(owner, forwarder);
  for (const shard of [0, 1]) give([owner, forwarder], shard, owner);
  owner.worker.onOp = (op) => {
    const name = Buffer.from(op.bytes.subarray(op.keyAt, op.keyAt + op.keyLength)).toString();
    if (op.kind === Kind.acquire) arrived.set(name, op.isStandby);
  };
  await until(() => forwarder.front.cluster.report().includes('"link":"up"'));
});

afterAll(() => {
  forwarder.stop();
  owner.stop();
});

/** Each sends an acquire, and returns the status of its response. */
const PATHS: Record<string, (rig: Rig, name: string, standby: boolean) => Promise<unknown>> = {
  async 'POST /v1/locks/{name}'(rig, name, standby) {
    const headers = { 'holdfast-standby': String(standby) };
    return (await call(rig, 'POST', `/v1/locks/${name}`, { waitMs: 60_000 }, headers)).status;
  },
  async 'POST /v1/acquire'(rig, name, standby) {
    const body = { name, lockToken: TOKEN, waitMs: 60_000 };
    return (await call(rig, 'POST', '/v1/acquire', body, { 'holdfast-standby': String(standby) })).status;
  },
  async 'the JSON WebSocket'(rig, name, standby) {
    const client = await Client.open(rig.url, 'holdfast.v1.json');
    client.ws.send(JSON.stringify({ id: 1, op: 'acquire', name, waitMs: 60_000, standby }));
    const [response] = await jsonResponses(client, 1);
    client.ws.terminate();
    return response.status;
  },
  async 'the binary WebSocket'(rig, name, standby) {
    const client = await Client.open(rig.url, 'holdfast.v1.bin');
    const frame = new GrowingBytes();
    writeRequest(frame, Object.assign(opOf({ kind: 'acquire', name, token: 'a-token' }), { waitMs: 60_000 }));
    if (standby) frame.bytes[FLAGS_AT] |= STANDBY_BIT;
    client.ws.send(frame.bytes.subarray(0, frame.length));
    const [response] = await binaryResponses(client, 1);
    client.ws.terminate();
    return response.status;
  },
};

test.each(Object.entries(PATHS))('%s carries the mark, directly and forwarded', async (_, send) => {
  for (const rig of [owner, forwarder])
    for (const standby of [true, false]) {
      const name = `standby-${names++}`;
      expect(await send(rig, name, standby)).toBe(201);
      expect(arrived.get(name)).toBe(standby);
    }
});

test('an HTTP body is told to use the header', async () => {
  const reply = await call(owner, 'POST', '/v1/locks/in-body', { standby: true });
  expect(expectProblem(reply, 'bad_request')).toEqual(['/standby']);
  expect(reply.body.detail).toContain('Holdfast-Standby');
});
