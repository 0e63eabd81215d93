/**
 * Sends every declared acquire option through every path, and checks that it arrives. The cases are
 * derived from the declaration, so a new option is covered without a change here.
 */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { INTEGER_RANGES } from '../../src/client/acquire-options.ts';
import { http } from '../../src/client/http-link.ts';
import { Holdfast, type HoldfastOptions } from '../../src/client/index.ts';
import { paramsOf } from '../../src/client/options.ts';
import { PLAIN_PARAMS } from '../../src/client/transport/call.ts';
import { CHUNK_BYTES_MIN, encodeCheckpoint } from '../../src/lock/journal/checkpoint.ts';
import { describeCheckpoint, describeEntry } from '../../src/lock/journal/dump.ts';
import { apply, Outcome } from '../../src/lock/machine.ts';
import { Kind, Mode, Op, type OptionName } from '../../src/platform/op.ts';
import {
  ACQUIRE_OPTIONS,
  type AcquireOption,
  checkOptionRanges,
  findOptionConflict,
  OPTIONS_BY_NAME,
} from '../../src/protocol/acquire-options.ts';
import { writeRequest } from '../../loadtest/frames/write-request.ts';
import { GrowingBytes } from '../../src/protocol/bytes.ts';
import { batchItem } from '../../src/protocol/openapi/op-schemas.ts';
import { acquireBody } from '../../src/protocol/openapi/schemas.ts';
import { opOf, SlotRig } from '../lock/slot-rig.ts';
import { until } from '../../harness/patience.ts';
import { call } from './rig/calls.ts';
import { give, introduce, type Rig, startRig } from './rig/rig.ts';
import { binaryResponses, Client, jsonResponses } from './rig/sockets.ts';

type Values = Partial<Record<OptionName, number>>;

/** The option at its maximum, which needs its full width, with as few other options as possible. */
function valuesFor({ name, max, isSemaphoreOnly }: AcquireOption): Values {
  const semaphore = { mode: Mode.semaphore, limit: OPTIONS_BY_NAME.get('limit')!.max };
  return { ...((isSemaphoreOnly || name === 'mode') && semaphore), [name]: max };
}

function asJson(values: Values): Record<string, unknown> {
  return Object.fromEntries(
    Object.entries(values).map(([name, value]) => [name, OPTIONS_BY_NAME.get(name)!.names?.[value] ?? value]),
  );
}

function valuesOf(op: Op): Values {
  return Object.fromEntries(
    ACQUIRE_OPTIONS.flatMap(({ name }) => (op[name] === 0 ? [] : [[name, op[name]]])),
  );
}

function acquireOf(name: string, values: Values): Op {
  return Object.assign(opOf({ kind: 'acquire', name, token: 'a-token' }), values);
}

let owner: Rig;
let forwarder: Rig;
/** By lock name: the options of the acquire that reached the owner's worker. */
const arrived = new Map<string, Values>();
let names = 0;

beforeAll(async () => {
  owner = await startRig({ process: 1 });
  forwarder = await startRig({ process: 2, owned: false });
  introduce(owner, forwarder);
  for (const shard of [0, 1]) give([owner, forwarder], shard, owner);
  owner.worker.onOp = (op) => {
    const name = Buffer.from(op.bytes.subarray(op.keyAt, op.keyAt + op.keyLength)).toString();
    if (op.kind === Kind.acquire) arrived.set(name, valuesOf(op));
  };
  await until(() => forwarder.front.cluster.report().includes('"link":"up"'));
});

afterAll(() => {
  forwarder.stop();
  owner.stop();
});

/** Sends an acquire, and waits for its response. */
type Send = (rig: Rig, name: string, values: Values) => Promise<unknown>;

const viaBatch =
  (atomic: boolean): Send =>
  (rig, name, values) =>
    call(rig, 'POST', '/v1/batch', { atomic, ops: [{ op: 'acquire', name, ...asJson(values) }] });

const viaClient =
  (options: Partial<HoldfastOptions>): Send =>
  async (rig, name, values) => {
    await using client = new Holdfast({ url: rig.url, ...options });
    // A longer wait is sent with the maximum, whereas a wait of that length shrinks while the client connects.
    await client.acquire(name, { ...asJson(values), ...(values.waitMs && { waitMs: Infinity }) });
  };

const SINGLE_PATHS: Record<string, Send> = {
  HTTP: (rig, name, values) => call(rig, 'POST', `/v1/locks/${name}`, asJson(values)),
  async 'the JSON WebSocket'(rig, name, values) {
    const client = await Client.open(rig.url, 'holdfast.v1.json');
    client.ws.send(JSON.stringify({ id: 1, op: 'acquire', name, ...asJson(values) }));
    await jsonResponses(client, 1);
    client.ws.terminate();
  },
  async 'the binary WebSocket'(rig, name, values) {
    const client = await Client.open(rig.url, 'holdfast.v1.bin');
    const frame = new GrowingBytes();
    writeRequest(frame, acquireOf(name, values));
    client.ws.send(frame.bytes.subarray(0, frame.length));
    await binaryResponses(client, 1);
    client.ws.terminate();
  },
  'the client': viaClient({}),
  'the client over HTTP': viaClient({ transport: http }),
};
const BATCH_PATHS: Record<string, Send> = { 'a batch': viaBatch(false), 'an atomic batch': viaBatch(true) };

describe.each(ACQUIRE_OPTIONS)('the option $name', (option) => {
  const values = valuesFor(option);
  const json = asJson(values);
  const paths = Object.entries({ ...SINGLE_PATHS, ...(!option.isNotInBatches && BATCH_PATHS) });

  test.each(paths)('reaches the worker through %s, directly and forwarded', async (_, send) => {
    for (const rig of [owner, forwarder]) {
      const name = `options-${names++}`;
      await send(rig, name, values);
      expect(arrived.get(name), rig === owner ? 'directly' : 'forwarded').toEqual(values);
    }
  });

  test('takes an op off the fast paths, and is cleared for the next op', () => {
    const op = new Op();
    op[option.name] = 1;
    expect([op.hasOptions, op.isPlain]).toEqual([true, false]);
    op.clearOptions();
    expect(op).toEqual(new Op());
  });

  test('is in the OpenAPI schemas', () => {
    expect(acquireBody.parse(json)).toEqual(json);
    expect(batchItem.safeParse({ op: 'acquire', name: 'a', ...json }).success).toBe(!option.isNotInBatches);
  });

  test('is rejected above its maximum', async () => {
    const tooLarge = { ...json, [option.name]: option.max + 1 };
    const { body } = await call(owner, 'POST', '/v1/locks/too-large', tooLarge);
    expect(body).toMatchObject({ code: 'bad_request', errors: [{ pointer: `/${option.name}` }] });
    expect(checkOptionRanges(Object.assign(new Op(), { [option.name]: option.max + 1 }))).toContain(
      option.name,
    );
  });

  test('needs a semaphore only if it is declared so', () => {
    const conflict = findOptionConflict(Object.assign(new Op(), { [option.name]: 1 }));
    expect(conflict !== undefined).toBe(option.isSemaphoreOnly ?? false);
  });

  test(`is ${option.isStored ? '' : 'not '}stored in the journal and in checkpoints`, () => {
    const rig = new SlotRig();
    apply(rig.slot, acquireOf('a', values), rig.now, rig.effects, new Outcome(), rig.observer);
    rig.trip();
    const [granted] = describeEntry(rig.entries[0]);
    // The checkpoint is written from a replayed slot, so replay must keep the option too.
    rig.takeOver();
    const checkpoint = describeCheckpoint(encodeCheckpoint(rig.slot, CHUNK_BYTES_MIN, rig.now));
    for (const stored of [granted, checkpoint.find((row) => 'name' in row)]) {
      expect(stored).toHaveProperty('name', 'a');
      expect((stored as Record<string, unknown>)[option.name]).toBe(
        option.isStored ? json[option.name] : undefined,
      );
    }
  });
});

test('the client declares the same ranges as the service, in the same order', () => {
  // The client converts the mode from its name, and splits a long wait into several requests.
  const integers = ACQUIRE_OPTIONS.filter(({ name }) => name !== 'mode' && name !== 'waitMs');
  expect(Object.entries(INTEGER_RANGES)).toEqual(integers.map(({ name, min, max }) => [name, [min, max]]));
});

test.each(['mode', 'limit', 'owner', 'metadata'])('the client ignores %s: null on its own', (name) => {
  expect(paramsOf({ [name]: null }, PLAIN_PARAMS)).toBe(PLAIN_PARAMS);
});

test.each([
  [{ ttlMs: '30000' }, 'ttlMs must be a number, not the string "30000"'],
  [{ ttlMs: 999 }, 'ttlMs must be an integer from 1000 to 86400000, not 999'],
  [{ waitMs: null }, 'waitMs must be a number, not null'],
  [{ waitMs: 0.5 }, 'waitMs must be an integer from 0 to 300000, not 0.5'],
  [{ lockDelayMs: [1] }, 'lockDelayMs must be a number, not an array'],
])('the error for %j names the value', async (fields, detail) => {
  const { body } = await call(owner, 'POST', '/v1/locks/invalid', fields);
  expect(body).toMatchObject({ errors: [{ detail }] });
});
