import { Buffer } from 'node:buffer';
import { setImmediate as turn } from 'node:timers/promises';
import * as fc from 'fast-check';
import { afterEach, expect, it, vi } from 'vitest';
import { LIMITS } from '../../../src/platform/limits.ts';
import { Buffers } from '../../../src/worker/channel/buffers.ts';
import { WorkerEnd, MainEnd } from '../../../src/worker/channel/channel.ts';
import { Mailboxes, type Posted } from '../../../src/worker/channel/mailboxes.ts';
import { until } from '../../../harness/patience.ts';

let main: MainEnd | undefined;
afterEach(() => main?.close());

/** @param batchMs how long the worker works on each batch */
function connect(batchMs = 0) {
  const inMain: unknown[] = [];
  const inWorker: unknown[] = [];
  main = new MainEnd(new Buffers(), (message) =>
    inMain.push(message.kind === 'responses' ? message.length : message),
  );
  const worker = new WorkerEnd(main.channel, new Buffers(), {
    submit: (_buffer, length, seen) => {
      if (batchMs > 0) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, batchMs);
      inWorker.push([length, seen]);
    },
    disconnected: (connection) => inWorker.push(connection),
  });
  return { main, worker, inMain, inWorker };
}

it('delivers each parcel intact, whatever its size and however many are in flight', async () => {
  const length = fc.oneof(fc.nat(100), fc.constantFrom(LIMITS.batchSealBytes, LIMITS.batchSealBytes + 1));
  const steps = fc.array(fc.option(length, { freq: 4 }), { maxLength: 6 * LIMITS.mailboxes, size: 'max' });
  const property = fc.property(steps, (all) => {
    const shared = Mailboxes.allocate();
    const buffers = new Buffers();
    const sender = new Mailboxes(shared, buffers);
    const receiver = new Mailboxes(shared, new Buffers());
    const underWay: { posted: Posted; bytes: Buffer; tag: number }[] = [];
    for (const [tag, step] of [...all, ...all.map(() => null)].entries()) {
      if (step !== null) {
        const bytes = Buffer.alloc(step, `parcel ${tag}`);
        const buffer = buffers.take(step);
        new Uint8Array(buffer).set(bytes);
        underWay.push({ posted: sender.put(buffer, step, tag), bytes, tag });
      } else if (underWay.length > 0) {
        const sent = underWay.shift()!;
        const parcel = receiver.take(sent.posted);
        expect(parcel.tag).toBe(sent.tag);
        expect(sent.bytes.equals(new Uint8Array(parcel.buffer, 0, parcel.length))).toBe(true);
      }
    }
    // The boxes are free again.
    expect(sender.put(buffers.take(1), 1)).toBe(0);
  });
  await fc.assert(property);
});

it('keeps the order of all kinds of messages in both directions, also when the boxes are full', async () => {
  const { main, worker, inMain, inWorker } = connect();
  const numbers = Array.from({ length: 3 * LIMITS.mailboxes }, (_, i) => i);
  for (const i of numbers) {
    main.send(new ArrayBuffer(i), i, i + 1, () => undefined);
    main.connectionClosed(i);
    worker.send({ kind: 'responses', buffer: new ArrayBuffer(i), length: i });
    worker.send({ kind: 'ttlRecorded', ttlMs: i });
  }
  await until(() => expect(inWorker).toEqual(numbers.flatMap((i) => [[i, i + 1], i])));
  await until(() => expect(inMain).toEqual(numbers.flatMap((i) => [i, { kind: 'ttlRecorded', ttlMs: i }])));
});

it('lets a worker that is behind read its sockets between batches, and keeps their order', async () => {
  const batchesOfTurn = 4;
  const { main, inWorker } = connect(LIMITS.workerTurnMs / batchesOfTurn);
  const bytes = 100;
  const numbers = Array.from({ length: 100 }, (_, i) => i);
  for (const i of numbers) {
    main.send(new ArrayBuffer(bytes), bytes, i, () => undefined);
    main.connectionClosed(i);
  }
  while (inWorker.length < 2 * numbers.length) {
    const before = inWorker.length;
    await turn();
    expect(inWorker.slice(before).filter(Array.isArray).length).toBeLessThanOrEqual(2 * batchesOfTurn);
  }
  expect(inWorker).toEqual(numbers.flatMap((i) => [[bytes, i], i]));
});

it('does not wake the main thread for one processed batch, which it notices with the responses', async () => {
  const { main, worker, inWorker } = connect();
  const taken = vi.fn();
  main.send(new ArrayBuffer(1), 1, 0, taken);
  await until(() => expect(inWorker).toHaveLength(1));
  expect(taken).not.toHaveBeenCalled();
  worker.send({ kind: 'responses', buffer: new ArrayBuffer(0), length: 0 });
  await until(() => expect(taken).toHaveBeenCalledOnce());
});

it('wakes a main thread that holds batches back, even without a response', async () => {
  const { main, inWorker } = connect();
  let left = 100;
  const sendNext = (): void => {
    if (left-- > 0) main.send(new ArrayBuffer(1), 1, 0, sendNext);
  };
  for (let i = 0; i < LIMITS.batchesInFlightMax; i++) sendNext();
  await until(() => expect(inWorker).toHaveLength(100));
});
