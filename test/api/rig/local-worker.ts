/** The production worker in the test's own thread. It serves all slots of its shards. */
import type { Slot } from '../../../src/lock/slot.ts';
import type { Clock } from '../../../src/platform/clock.ts';
import { WorkerCounters } from '../../../src/platform/metrics/counters.ts';
import type { Op } from '../../../src/platform/op.ts';
import type { ShardStore } from '../../../src/storage/store.ts';
import { ResponseBytes } from '../../../src/protocol/binary/response.ts';
import {
  GROUP_HEAD_BYTES,
  type WorkerMessage,
  type WorkerResponses,
} from '../../../src/worker/channel/messages.ts';
import { BatchBytes, recordBytes, writeRecord } from '../../../src/worker/channel/op-record.ts';
import { WorkerLoop } from '../../../src/worker/loop/loop.ts';
import { UpgradeGate } from '../../../src/platform/upgrade-gate.ts';

export interface LocalWorkerSettings {
  readonly stores: readonly ShardStore[];
  readonly slots: number;
  readonly clock: Clock;
  readonly requestTimeoutMs: number;
  onMessage(message: WorkerMessage): void;
}

let lastId = 0;
const newId = (bytes: number): string => (++lastId).toString(16).padStart(2 * bytes, '0');

export class LocalWorker {
  readonly loop: WorkerLoop;
  /** Resolves once the worker serves all slots. */
  readonly serving: Promise<void>;
  private unowned: number;
  private seen = 0;

  constructor({ onMessage, ...settings }: LocalWorkerSettings) {
    const shards = settings.stores.map(({ name }) => name);
    let onServing: () => void;
    this.serving = new Promise((resolve) => (onServing = resolve));
    this.unowned = settings.slots;
    this.loop = new WorkerLoop({
      upgrade: UpgradeGate.opened(),
      ...settings,
      worker: 0,
      workers: 1,
      process: { id: newId(4), address: '127.0.0.1:1', version: 'test' },
      keeper: { keep() {}, drop() {} },
      counters: new WorkerCounters(new SharedArrayBuffer(WorkerCounters.bytes(shards.length)), shards),
      hasTrail: false,
      randomHex: newId,
      onProgress() {},
      mainHeartbeat: () => settings.clock.now(),
      emit: (message) => {
        if (message.kind === 'log' && message.level === 'error')
          throw new Error(message.message, { cause: message.fields });
        if (message.kind !== 'owned') return onMessage(message);
        this.seen = message.announcement;
        this.unowned -= message.slots.length;
        if (this.isServing) onServing();
      },
    });
    this.loop.start();
  }

  get isServing(): boolean {
    return this.unowned === 0;
  }

  /** Decides the ops at once, as one batch. The responses follow after the commit. */
  submit(ops: readonly Op[]): void {
    const buffer = this.loop.buffers.take(ops.reduce((sum, op) => sum + recordBytes(op), 0));
    const batch = new BatchBytes(buffer);
    for (const op of ops) writeRecord(batch, op);
    this.loop.submit(buffer, batch.length, this.seen);
  }

  slot(number: number): Slot {
    return this.loop.host.served.owned[number]!.slot;
  }

  get slots(): Slot[] {
    return this.loop.host.served.owned.flatMap((owned) => owned?.slot ?? []);
  }
}

export function forEachResponse(
  { buffer, length }: WorkerResponses,
  visit: (connection: number, source: ResponseBytes, at: number, end: number) => void,
): void {
  const source = new ResponseBytes(buffer, length);
  const { view } = source;
  for (let at = 0; at < length;) {
    const connection = view.getUint32(at, true);
    const groupEnd = at + GROUP_HEAD_BYTES + view.getUint32(at + 4, true);
    for (at += GROUP_HEAD_BYTES; at < groupEnd; at += view.getUint32(at, true))
      visit(connection, source, at, at + view.getUint32(at, true));
  }
}
