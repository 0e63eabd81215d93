import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { Buffers } from '../../../src/worker/channel/buffers.ts';
import { UndecidedOps } from '../../../src/worker/ops/undecided-ops.ts';
import { BatchBytes, recordBytes, writeRecord } from '../../../src/worker/channel/op-record.ts';
import { Kind, Op } from '../../../src/platform/op.ts';
import {
  acquire,
  WorkerRig,
  REQUEST_TIMEOUT_MS,
  type RigWorker,
  setLimits,
  type SlotOp,
  SLOTS,
} from '../rig.ts';

function opOf(id: number, receivedAt = id, kind: number = Kind.get): Op {
  const op = new Op();
  op.kind = kind;
  op.id = id;
  op.receivedAt = receivedAt;
  op.bytes = Buffer.alloc(id % 40, id);
  op.keyLength = op.bytes.length;
  return op;
}

function batchOf(ops: readonly Op[], room = 0): BatchBytes {
  const size = ops.reduce((sum, op) => sum + recordBytes(op), 0);
  const batch = new BatchBytes(new ArrayBuffer(size + room));
  for (const op of ops) writeRecord(batch, op);
  return batch;
}

async function serving(seed: number): Promise<{ rig: WorkerRig; worker: RigWorker }> {
  const rig = await WorkerRig.begin(seed);
  const worker = rig.start('p');
  expect(await rig.until(() => worker.served.size === SLOTS, 10_000)).toBe(true);
  return { rig, worker };
}

/** Acquires of locks that no other batch uses. */
function acquiresOf(batch: number): SlotOp[] {
  return Array.from({ length: 60 }, (_, i) =>
    acquire(i, `token ${batch} ${i}`.padEnd(22, '-'), { name: `lock ${batch} ${i}` }),
  );
}

describe('undecided ops', () => {
  it('come out unchanged, whether queued singly or as the rest of a batch', async () => {
    const step = fc.record({
      do: fc.constantFrom('add', 'adopt', 'adopt', 'take', 'take', 'leave', 'expire'),
      ops: fc.integer({ min: 1, max: 9 }),
      from: fc.nat(8),
      room: fc.constantFrom(0, 10, 500),
      late: fc.boolean(),
    });
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 60 }), (steps) => {
        const undecided = new UndecidedOps(new Buffers());
        let wanted: { readonly id: number; readonly at: number }[] = [];
        let id = 0;
        for (const { do: what, ops, from, room, late } of steps) {
          const made = Array.from({ length: ops }, () => opOf(++id, late ? id - 30 : id));
          const words = made.map((op) => ({ id: op.id, at: op.receivedAt }));
          if (what === 'add') {
            for (const op of made) expect(undecided.add(op)).toBe(true);
            wanted.push(...words);
          } else if (what === 'adopt') {
            const first = Math.min(from, ops - 1);
            const at = made.slice(0, first).reduce((sum, op) => sum + recordBytes(op), 0);
            expect(undecided.addBatch(batchOf(made, room), at)).toBe(true);
            wanted.push(...words.slice(first));
          } else if (what === 'take') {
            for (let i = 0; i < ops && wanted.length > 0; i++) {
              const op = undecided.peek()!;
              expect([op.id, op.receivedAt, op.bytes[op.keyAt]]).toEqual([
                wanted[0].id,
                wanted[0].at,
                op.keyLength === 0 ? op.bytes[op.keyAt] : op.id & 0xff,
              ]);
              undecided.shift();
              wanted.shift();
            }
          } else {
            const leaves =
              what === 'leave' ? (of: number) => of % 3 === 0 : (_: number, at: number) => at <= id - 20;
            const given: number[] = [];
            if (what === 'leave')
              undecided.takeMatching(
                (op) => leaves(op.id, 0),
                (op) => given.push(op.id),
              );
            else undecided.expire(id - 20, (op) => given.push(op.id));
            const left = wanted.filter((one) => leaves(one.id, one.at)).map((one) => one.id);
            expect([...given].sort((a, b) => a - b)).toEqual(left.sort((a, b) => a - b));
            wanted = wanted.filter((one) => !leaves(one.id, one.at));
          }
          expect(undecided.count).toBe(wanted.length);
        }
        const rest: number[] = [];
        const successor = new UndecidedOps(new Buffers());
        undecided.takeMatching(
          () => true,
          (op) => successor.add(op),
        );
        for (let op = successor.peek(); op !== undefined; op = successor.peek()) {
          rest.push(op.id);
          successor.shift();
        }
        expect(rest).toEqual(wanted.map((one) => one.id));
      }),
      { numRuns: 300 },
    );
  });

  it('are queued as a whole batch only if all of them may wait', () => {
    const undecided = new UndecidedOps(new Buffers());
    expect(undecided.addBatch(batchOf([opOf(1), opOf(2, 2, Kind.list), opOf(3)]), 0)).toBe(false);
    setLimits({ waitingOpsMax: 3 });
    expect(undecided.addBatch(batchOf([1, 2, 3, 4].map((id) => opOf(id))), 0)).toBe(false);
    expect(undecided.count).toBe(0);
    expect(undecided.addBatch(batchOf([1, 2, 3].map((id) => opOf(id))), 0)).toBe(true);
    expect(undecided.add(opOf(5))).toBe(false);
  });

  it('are decided in order once the round has space again', async () => {
    setLimits({ entryBytesMax: 9_000, waitingBatchBytesMin: 64 });
    const { rig, worker } = await serving(3);
    const ids: number[] = [];
    for (let batch = 0; batch < 12; batch++) {
      const ops = Array.from({ length: 40 }, (_, i) => acquire(i, `token ${batch} ${i}`.padEnd(22, '-')));
      const turned = ops.map((op) => ({ ...op, kind: 'release' as const }));
      ids.push(...worker.send(ops), ...worker.send(turned));
    }
    expect(await rig.until(() => ids.every((id) => worker.responses.has(id)), 5_000)).toBe(true);
    const wanted = Array.from({ length: 12 }, () => [
      ...Array<number>(40).fill(201),
      ...Array<number>(40).fill(204),
    ]).flat();
    expect(ids.map((id) => worker.responses.get(id)!.status)).toEqual(wanted);
    rig.check();
  });

  it('return to the front when their slots are lost, including whole batches', async () => {
    setLimits({ waitingBatchBytesMin: 1, entryBytesMax: 9_000 });
    const { rig, worker } = await serving(4);
    worker.connection.partitioned = true;
    const ids = [0, 1, 2, 3, 4].flatMap((batch) => worker.send(acquiresOf(batch)));
    worker.endLeases();
    worker.connection.heal();
    expect(
      await rig.until(
        () => ids.every((id) => worker.responses.has(id) || worker.bounced.includes(id)),
        9_000,
      ),
    ).toBe(true);
    expect(worker.bounced.length).toBeGreaterThan(0);
    expect(new Set(worker.bounced).size).toBe(worker.bounced.length);
    rig.checkRun();
  });

  it('return to the front if they were queued in a whole batch and belong to another worker', async () => {
    setLimits({ waitingBatchBytesMin: 1, entryBytesMax: 9_000 });
    const { rig, workers } = await WorkerRig.resolved('a', 'b');
    const [a] = workers;
    const ops = Array.from({ length: 20 }, (_, batch) => acquiresOf(batch));
    const ids = ops.flatMap((batch) => a.send(batch));
    const sent = ops.flat();
    const foreign = ids.filter((_, i) => !a.served.has(sent[i].slot));
    expect(a.bounced.length).toBeLessThan(foreign.length);
    await rig.run(5_000);
    expect(a.bounced).toEqual(foreign);
    expect(a.responses.size).toBe(ids.length - foreign.length);
    rig.check();
  });

  it('exclude a batch routed before the latest announcement, whose ops return before returnsDone', async () => {
    setLimits({ waitingBatchBytesMin: 1, entryBytesMax: 9_000 });
    const { rig, worker } = await serving(5);
    worker.connection.partitioned = true;
    for (let batch = 0; batch < 4; batch++) worker.send(acquiresOf(batch));
    expect(worker.bounced).toEqual([]);
    const late = worker.send(acquiresOf(4), 0);
    expect(worker.bounced).toEqual(late);
    worker.connection.heal();
    rig.checkRun();
  });
});

it('an acquire that is older than the request timeout takes no lock', async () => {
  const { rig, worker } = await serving(6);
  const token = (i: number): string => `token ${i}`.padEnd(22, '-');
  const ids = [
    ...worker.send([acquire(1, token(1))], worker.seen, REQUEST_TIMEOUT_MS + 1),
    ...worker.send([acquire(1, token(2))], worker.seen, REQUEST_TIMEOUT_MS - 1),
  ];
  expect(await rig.until(() => ids.every((id) => worker.responses.has(id)), 5_000)).toBe(true);
  expect(ids.map((id) => worker.responses.get(id)!.status)).toEqual([503, 201]);
  rig.check();
});
