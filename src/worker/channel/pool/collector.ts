/**
 * Collects ops into one open batch for each worker. All batches are sealed at the end of the
 * event-loop turn. A full batch is sealed at once. Waking an idle worker any sooner would cost
 * more CPU time, in small commits, than the overlap saves.
 *
 * The end of the turn is the check phase (`setImmediate`): sockets are read in
 * the poll phase, each message in a callback of its own, and microtasks run
 * after every callback, so a microtask would seal one batch for each message.
 */
import { LIMITS } from '../../../platform/limits.ts';
import type { Op } from '../../../platform/op.ts';
import type { Buffers } from '../buffers.ts';
import { BatchBytes, recordBytes, writeRecord } from '../op-record.ts';
import type { SlotOwner } from '../ports.ts';

export type WorkerGate = Pick<SlotOwner, 'send' | 'connectionClosed'>;

export class Collector {
  /** By worker: the number of ops so far. */
  readonly added: Float64Array;
  /** By worker: the average size of an op, over about the last LIMITS.backlogBytesMax. */
  readonly opBytes: Float64Array;
  /** By worker: the ops in the batches that were sealed. */
  private readonly sealed: Float64Array;
  /** Undefined if there are no workers. */
  private readonly gate: WorkerGate | undefined;
  private readonly buffers: Buffers;
  private readonly defer: (run: () => void) => void;
  private readonly open: BatchBytes[] = [];
  private readonly inFlight: number[] = [];
  /** By worker: its last announcement that routing has processed. */
  private readonly seen: number[] = [];
  /** By worker: whether it is waiting for the current value of `seen`. */
  private readonly reports: boolean[] = [];
  private readonly taken: (() => void)[] = [];
  private sealing = false;
  private readonly sealAll = (): void => {
    this.sealing = false;
    for (let worker = 0; worker < this.open.length; worker++) this.sealWhenDue(worker);
  };

  /** @param defer runs a function at the end of the event-loop turn */
  constructor(
    workers: number,
    gate: WorkerGate | undefined,
    buffers: Buffers,
    defer: (run: () => void) => void = setImmediate,
  ) {
    this.added = new Float64Array(workers);
    this.opBytes = new Float64Array(workers);
    this.sealed = new Float64Array(workers);
    this.gate = gate;
    this.buffers = buffers;
    this.defer = defer;
    for (let worker = 0; worker < workers; worker++) {
      this.open.push(this.begin());
      this.inFlight.push(0);
      this.seen.push(0);
      this.reports.push(false);
      this.taken.push(() => {
        this.inFlight[worker]--;
        this.sealWhenDue(worker);
      });
    }
  }

  add(worker: number, op: Op): void {
    if (this.open[worker].length + recordBytes(op) > LIMITS.batchSealBytes) this.seal(worker);
    writeRecord(this.open[worker], op);
    this.added[worker]++;
    this.sealLater();
  }

  /**
   * Routing is about to apply this announcement of the worker. Seals the open batch first, with
   * the earlier value.
   */
  setSeen(worker: number, announcement: number): void {
    if (this.open[worker].length > 0) this.seal(worker);
    this.seen[worker] = announcement;
  }

  /** Notifies the workers, after all ops that were added earlier. */
  connectionClosed(connection: number): void {
    for (let worker = 0; worker < this.open.length; worker++)
      if (this.open[worker].length > 0) this.seal(worker);
    this.gate?.connectionClosed(connection);
  }

  /** Sends the worker the value of `seen` at the end of the turn, with an empty batch if there are no ops. */
  reportSeen(worker: number): void {
    this.reports[worker] = true;
    this.sealLater();
  }

  private sealLater(): void {
    if (this.sealing) return;
    this.sealing = true;
    this.defer(this.sealAll);
  }

  private sealWhenDue(worker: number): void {
    const due = this.open[worker].length > 0 && this.inFlight[worker] < LIMITS.batchesInFlightMax;
    if (due || this.reports[worker]) this.seal(worker);
  }

  private seal(worker: number): void {
    const batch = this.open[worker];
    const buffer = batch.length > 0 ? (batch.bytes.buffer as ArrayBuffer) : new ArrayBuffer(0);
    if (batch.length > 0) {
      this.measure(worker, batch.length);
      this.open[worker] = this.begin();
    }
    this.inFlight[worker]++;
    this.reports[worker] = false;
    this.gate!.send(worker, buffer, batch.length, this.seen[worker], this.taken[worker]);
  }

  private measure(worker: number, batchBytes: number): void {
    const opBytes = batchBytes / (this.added[worker] - this.sealed[worker]);
    this.sealed[worker] = this.added[worker];
    this.opBytes[worker] +=
      (opBytes - this.opBytes[worker]) * Math.min(1, batchBytes / LIMITS.backlogBytesMax);
  }

  private begin(): BatchBytes {
    return new BatchBytes(this.buffers.take(LIMITS.batchSealBytes));
  }
}
