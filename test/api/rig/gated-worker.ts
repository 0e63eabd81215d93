/**
 * The production worker behind a gate, which can delay, drop and duplicate a front's ops. The gate passes
 * no announcements on: a test decides what each front believes about the owners of slots (rig.ts).
 */
import { WorkState } from '../../../src/worker/channel/work-state.ts';
import type { ErrorCode } from '../../../src/platform/errors.ts';
import { Kind, Op } from '../../../src/platform/op.ts';
import { ListPage, readListEntry, readListPage } from '../../../src/protocol/binary/page.ts';
import { writeRejection } from '../../../src/protocol/binary/rejection.ts';
import { OpResponse, readResponse, ResponseBytes } from '../../../src/protocol/binary/response.ts';
import type { ShardStore } from '../../../src/storage/store.ts';
import {
  GROUP_HEAD_BYTES,
  type WorkerMessage,
  type WorkerResponses,
} from '../../../src/worker/channel/messages.ts';
import { BatchBytes, readRecord } from '../../../src/worker/channel/op-record.ts';
import type { WorkerGate } from '../../../src/worker/channel/pool/collector.ts';
import type { WorkerProgress } from '../../../src/worker/channel/ports.ts';
import { rowsOf } from '../../lock/slot-state.ts';
import { forEachResponse, LocalWorker } from './local-worker.ts';
import { createShard } from './memory-store.ts';
import { SteppedClock } from './stepped-clock.ts';
import { runningClocks, turnClock } from './turn-clock.ts';

/** Long, so that the worker still executes an op that the front has given up on. */
const REQUEST_TIMEOUT_MS = 60_000;
/** The front drops responses to this connection. */
const NO_CONNECTION = 0x7fff_ffff;

export class GatedWorker implements WorkerGate {
  onMessage: (message: WorkerMessage) => void = () => {};
  /** While set, new batches are delayed until `speak`. */
  silent = false;
  /** While set, every op is dropped, and the front gets this error. */
  failWith: ErrorCode | undefined;
  /** While set, every op is executed twice, and the first response is dropped. */
  duplicates = false;
  /** Called for every op before it is executed or dropped. It may change the op. */
  onOp: (op: Op) => void = () => {};
  /** Slots that are dropped from the cover of pages, as if they had just left the worker. */
  readonly uncovered = new Set<number>();
  batches = 0;
  ops = 0;
  private readonly layout: readonly Uint16Array[];
  private readonly clock = new SteppedClock(turnClock.now(), turnClock.wallMs);
  private readonly delayed: [worker: number, batch: BatchBytes][] = [];
  private readonly passed: number[] = [];
  private readonly listings = new Set<number>();
  private stores: readonly ShardStore[] = [];
  private current: LocalWorker | undefined;
  /** Pending while the worker is being replaced. */
  private replacing: Promise<void> | undefined;

  /** @param layout the slots of each shard */
  constructor(layout: readonly Uint16Array[]) {
    this.layout = layout;
    runningClocks.add(this.clock);
  }

  send(worker: number, buffer: ArrayBuffer, length: number, _seen: number, taken: () => void): void {
    taken();
    if (length === 0) return;
    this.batches++;
    const batch = new BatchBytes(structuredClone(buffer, { transfer: [buffer] }), length);
    if (this.silent) this.delayed.push([worker, batch]);
    else setImmediate(() => this.pass(worker, batch));
  }

  /** Ops count as taken when they pass the gate. */
  progressOf(worker: number): WorkerProgress {
    return { taken: this.passed[worker] ?? 0, state: WorkState.working, overloaded: () => 0 };
  }

  connectionClosed(connection: number): void {
    setImmediate(() => this.withWorker(({ loop }) => loop.disconnected(connection)));
  }

  recordTtl(ttlMs: number): void {
    this.withWorker(({ loop }) => void loop.ttls.record(ttlMs));
  }

  /** Lets the delayed batches pass. */
  speak(): void {
    this.silent = false;
    for (const [worker, batch] of this.delayed.splice(0)) this.pass(worker, batch);
  }

  /** Advances the worker's clock, so that claims expire and waits time out. */
  skip(ms: number): void {
    this.clock.stall(ms);
    this.clock.advance(0);
  }

  /** Starts a worker on empty shards. */
  reset(): Promise<void> {
    return this.replace(() => Promise.all(this.layout.map((slots, i) => createShard(`s${i}`, slots))));
  }

  /** Ends the terms, which redirects waiters and watchers, and loads the slots from the journal again. */
  restart(): Promise<void> {
    return this.replace(async () => this.stores);
  }

  /** Continues with the shards of another process, which is left with empty ones. */
  async takeOver(other: GatedWorker): Promise<void> {
    const { stores } = other;
    await other.reset();
    await this.replace(async () => stores);
  }

  kill(): void {
    this.withWorker(({ loop }) => {
      loop.kill();
      runningClocks.delete(this.clock);
    });
  }

  /** The slot of each held lock, by name. */
  get claims(): Map<string, number> {
    return new Map(this.rows('claim'));
  }

  /** The name of the lock of each waiter. */
  get waiters(): string[] {
    return this.rows('waiter').map(([name]) => name);
  }

  /** The number of waiters that have a client. */
  get attached(): number {
    return this.current!.slots.reduce(
      (sum, slot) => sum + (slot.hasExtras ? slot.extras.attached.size : 0),
      0,
    );
  }

  /** The number of waiters that are passed over. */
  get passedOver(): number {
    return this.current!.slots.reduce((sum, slot) => sum + (slot.hasExtras ? slot.extras.silent.size : 0), 0);
  }

  get watchers(): number {
    const locks = this.current!.slots.flatMap((slot) =>
      slot.isWatched ? [...slot.extras.watched.values()] : [],
    );
    return (locks as { watchers: Map<string, unknown> }[]).reduce((sum, lock) => sum + lock.watchers.size, 0);
  }

  private rows(kind: string): [name: string, slot: number][] {
    return this.current!.slots.flatMap((slot) =>
      rowsOf(slot)
        .filter((row) => row.kind === kind)
        .map(({ name }): [string, number] => [name, slot.number]),
    );
  }

  private replace(nextStores: () => Promise<readonly ShardStore[]>): Promise<void> {
    const replacing = Promise.resolve(this.replacing).then(async () => {
      await this.current?.loop.stop();
      this.stores = await nextStores();
      this.current = new LocalWorker({
        stores: this.stores,
        slots: this.layout.reduce((sum, { length }) => sum + length, 0),
        clock: this.clock,
        requestTimeoutMs: REQUEST_TIMEOUT_MS,
        onMessage: (message) => {
          if (message.kind === 'responses') this.uncover(message);
          if (message.kind === 'responses' || message.kind === 'ttlRecorded') this.onMessage(message);
        },
      });
      await this.current.serving;
      if (this.replacing === replacing) this.replacing = undefined;
    });
    return (this.replacing = replacing);
  }

  private withWorker(use: (worker: LocalWorker) => void): void {
    if (this.replacing === undefined) use(this.current!);
    else void this.replacing.then(() => this.withWorker(use));
  }

  private pass(index: number, batch: BatchBytes): void {
    const ops: Op[] = [];
    for (let at = 0; at < batch.length;) {
      const op = new Op();
      at = readRecord(batch, at, op);
      op.receivedAt += this.clock.now() - turnClock.now();
      this.ops++;
      this.passed[index] = (this.passed[index] ?? 0) + 1;
      this.onOp(op);
      if (op.kind === Kind.list) this.listings.add(op.connection);
      if (this.failWith !== undefined) this.onMessage(rejectionOf(op, this.failWith));
      else if (this.duplicates) ops.push(Object.assign(new Op(), op, { connection: NO_CONNECTION }), op);
      else ops.push(op);
    }
    this.withWorker((worker) => worker.submit(ops));
  }

  private uncover(message: WorkerResponses): void {
    if (this.uncovered.size === 0) return;
    const [response, page] = [new OpResponse(), new ListPage()];
    forEachResponse(message, (connection, source, start) => {
      const end = readResponse(source, start, response);
      if (!this.listings.has(connection) || response.code !== 0) return;
      let at = readListPage(source, response.detailAt, end, page);
      for (let i = 0; i < page.count; i++) at = readListEntry(source, at, end, page, response);
      const bits = source.bytes.subarray(at + 2, end);
      for (const slot of this.uncovered) {
        const bit = slot - source.view.getUint16(at, true);
        bits[bit >> 3] &= ~(1 << (bit & 7));
      }
    });
  }
}

function rejectionOf({ connection, id }: Op, code: ErrorCode): WorkerResponses {
  const out = new ResponseBytes();
  out.ensure(GROUP_HEAD_BYTES);
  out.length = GROUP_HEAD_BYTES;
  writeRejection(out, id, code);
  out.view.setUint32(0, connection, true);
  out.view.setUint32(4, out.length - GROUP_HEAD_BYTES, true);
  return { kind: 'responses', buffer: out.bytes.buffer as ArrayBuffer, length: out.length };
}
