import { setImmediate as turn } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { Collector, type WorkerGate } from '../../../../src/worker/channel/pool/collector.ts';
import { BatchBytes, readRecord, recordBytes } from '../../../../src/worker/channel/op-record.ts';
import { LIMITS } from '../../../../src/platform/limits.ts';
import { Op } from '../../../../src/platform/op.ts';
import { Buffers } from '../../../../src/worker/channel/buffers.ts';

class Gate implements WorkerGate {
  readonly sent: { worker: number; ids: number[]; length: number; seen: number }[] = [];

  /** The closed connections that were reported, each with the number of batches sent before it. */
  readonly goneBehind: { connection: number; sent: number }[] = [];
  readonly taken: (() => void)[] = [];

  send(worker: number, buffer: ArrayBuffer, length: number, seen: number, taken: () => void): void {
    this.taken.push(taken);
    const ids: number[] = [];
    const op = new Op();
    for (let at = 0; at < length; ids.push(op.id)) at = readRecord(new BatchBytes(buffer, length), at, op);
    this.sent.push({ worker, ids, length, seen });
  }

  connectionClosed(connection: number): void {
    this.goneBehind.push({ connection, sent: this.sent.length });
  }
}

function opOf(id: number, keyBytes = 3): Op {
  const op = new Op();
  op.id = id;
  op.bytes = new Uint8Array(keyBytes).fill(65);
  op.keyLength = keyBytes;
  return op;
}

test('the ops of one event-loop turn make one batch for each worker, in order', async () => {
  const gate = new Gate();
  const collector = new Collector(2, gate, new Buffers());
  for (const id of [1, 2, 3, 4]) collector.add(id % 2, opOf(id));
  await Promise.resolve();
  expect(gate.sent).toEqual([]);
  await turn();
  expect(gate.sent.map(({ worker, ids }) => [worker, ids])).toEqual([
    [0, [2, 4]],
    [1, [1, 3]],
  ]);
  await turn();
  expect(gate.sent.length).toBe(2);
  collector.add(1, opOf(5));
  await turn();
  expect(gate.sent[2].ids).toEqual([5]);
});

test('a full batch is sent at once, and all ops arrive in order', async () => {
  const gate = new Gate();
  const collector = new Collector(1, gate, new Buffers());
  collector.reportSeen(0);
  await turn();
  const size = recordBytes(opOf(0, 500));
  const count = Math.ceil((LIMITS.batchSealBytes * 2.5) / size);
  for (let id = 0; id < count; id++) collector.add(0, opOf(id, 500));
  expect(gate.sent.length).toBe(3);
  await turn();
  for (const taken of gate.taken.splice(0)) taken();
  expect(gate.sent.length).toBe(4);
  expect(gate.sent.every(({ length }) => length <= LIMITS.batchSealBytes)).toBe(true);
  expect(gate.sent.flatMap(({ ids }) => ids)).toEqual(Array.from({ length: count }, (_, id) => id));
});

test('a worker that has not taken two batches gets the next one when it takes one', async () => {
  const gate = new Gate();
  const collector = new Collector(1, gate, new Buffers());
  for (const id of [1, 2, 3, 4]) {
    collector.add(0, opOf(id));
    await turn();
  }
  expect(gate.sent.map(({ ids }) => ids)).toEqual([[1], [2]]);
  gate.taken[0]();
  expect(gate.sent.map(({ ids }) => ids)).toEqual([[1], [2], [3, 4]]);
  gate.taken[1]();
  gate.taken[2]();
  expect(gate.sent.length).toBe(3);
  collector.add(0, opOf(5));
  await turn();
  expect(gate.sent[3].ids).toEqual([5]);
});

test('ops that were routed before an announcement are sent with the earlier value of `seen`', async () => {
  const gate = new Gate();
  const collector = new Collector(2, gate, new Buffers());
  collector.add(0, opOf(1));
  collector.setSeen(0, 1);
  collector.add(0, opOf(2));
  collector.setSeen(1, 7);
  collector.add(1, opOf(3));
  expect(gate.sent.map(({ ids, seen }) => [ids, seen])).toEqual([[[1], 0]]);
  await turn();
  expect(gate.sent.slice(1).map(({ worker, ids, seen }) => [worker, ids, seen])).toEqual([
    [0, [2], 1],
    [1, [3], 7],
  ]);
});

test('a worker receives the value of `seen` even without ops, and while it is busy', async () => {
  const gate = new Gate();
  const collector = new Collector(1, gate, new Buffers());
  for (const id of [1, 2]) {
    collector.add(0, opOf(id));
    await turn();
  }
  collector.setSeen(0, 1);
  collector.reportSeen(0);
  collector.setSeen(0, 2);
  collector.reportSeen(0);
  await turn();
  expect(gate.sent.slice(2).map(({ ids, length, seen }) => [ids, length, seen])).toEqual([[[], 0, 2]]);
  collector.setSeen(0, 3);
  collector.reportSeen(0);
  collector.add(0, opOf(3));
  await turn();
  expect(gate.sent.slice(3).map(({ ids, seen }) => [ids, seen])).toEqual([[[3], 3]]);
  await turn();
  expect(gate.sent.length).toBe(4);
});

test('a closed connection is reported after all ops that were added before', async () => {
  const gate = new Gate();
  const collector = new Collector(3, gate, new Buffers());
  collector.add(0, opOf(1));
  collector.add(2, opOf(2));
  collector.connectionClosed(77);
  collector.add(0, opOf(3));
  expect(gate.goneBehind).toEqual([{ connection: 77, sent: 2 }]);
  await turn();
  expect(gate.sent.map(({ worker, ids }) => [worker, ids])).toEqual([
    [0, [1]],
    [2, [2]],
    [0, [3]],
  ]);
});
