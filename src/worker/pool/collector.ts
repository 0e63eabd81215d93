/**
 * Collects ops into one open batch for each lane. All batches are sealed at the
 * end of the event-loop turn. A full one is sealed at once, and so is one of some ops
 * for a lane that has nothing to do.
 *
 * The end of the turn is the check phase (`setImmediate`): sockets are read in
 * the poll phase, each message in a callback of its own, and microtasks run
 * after every callback, so a microtask would seal one batch for each message.
 */
import type { Buffers } from '../channel/buffers.ts';
import { BatchBytes, recordBytes, writeRecord } from '../channel/op-record.ts';
import { LIMITS } from '../../platform/limits.ts';
import type { Op } from '../../platform/op.ts';

export interface LaneGate {
  /**
   * Hands a sealed batch to a lane, together with its buffer.
   *
   * @param seen the last announcement of the lane that this process knew when it routed the ops
   * @param taken called after the lane has processed the batch: at once if LIMITS.batchesInFlightMax were under way
   */
  send(lane: number, buffer: ArrayBuffer, length: number, seen: number, taken: () => void): void;
  /** Tells all lanes that this connection of the front closed. The message stays behind all earlier batches. */
  connectionClosed(connection: number): void;
}

export class Collector {
  private readonly gate: LaneGate;
  private readonly buffers: Buffers;
  private readonly defer: (run: () => void) => void;
  /** By lane: how many ops it got. */
  readonly sent: number[] = [];
  private readonly open: BatchBytes[] = [];
  private readonly inFlight: number[] = [];
  /** By lane: its last announcement that routing has processed. */
  private readonly seen: number[] = [];
  /** By lane: it waits for the current value of `seen`. */
  private readonly reports: boolean[] = [];
  private readonly taken: (() => void)[] = [];
  private sealing = false;
  private readonly sealAll = (): void => {
    this.sealing = false;
    for (let lane = 0; lane < this.open.length; lane++) this.sealWhenDue(lane);
  };

  /** @param defer runs a function at the end of the event-loop turn */
  constructor(
    lanes: number,
    gate: LaneGate,
    buffers: Buffers,
    defer: (run: () => void) => void = setImmediate,
  ) {
    this.gate = gate;
    this.buffers = buffers;
    this.defer = defer;
    for (let lane = 0; lane < lanes; lane++) {
      this.sent.push(0);
      this.open.push(this.begin());
      this.inFlight.push(0);
      this.seen.push(0);
      this.reports.push(false);
      this.taken.push(() => {
        this.inFlight[lane]--;
        this.sealWhenDue(lane);
      });
    }
  }

  add(lane: number, op: Op): void {
    if (this.open[lane].length + recordBytes(op) > LIMITS.batchSealBytes) this.seal(lane);
    writeRecord(this.open[lane], op);
    this.sent[lane]++;
    if (this.inFlight[lane] === 0 && this.open[lane].length >= LIMITS.batchIdleLaneBytes) this.seal(lane);
    else this.sealLater();
  }

  /** Routing is about to apply this announcement of the lane. Seals the open batch first, with the earlier value. */
  setSeen(lane: number, announcement: number): void {
    if (this.open[lane].length > 0) this.seal(lane);
    this.seen[lane] = announcement;
  }

  /** Tells the lanes, after all ops that were added before. */
  connectionClosed(connection: number): void {
    for (let lane = 0; lane < this.open.length; lane++) if (this.open[lane].length > 0) this.seal(lane);
    this.gate.connectionClosed(connection);
  }

  /** Tells the lane the value of `seen` at the end of the turn, with an empty batch if there are no ops. */
  reportSeen(lane: number): void {
    this.reports[lane] = true;
    this.sealLater();
  }

  private sealLater(): void {
    if (this.sealing) return;
    this.sealing = true;
    this.defer(this.sealAll);
  }

  private sealWhenDue(lane: number): void {
    const due = this.open[lane].length > 0 && this.inFlight[lane] < LIMITS.batchesInFlightMax;
    if (due || this.reports[lane]) this.seal(lane);
  }

  private seal(lane: number): void {
    const batch = this.open[lane];
    const buffer = batch.length > 0 ? (batch.bytes.buffer as ArrayBuffer) : new ArrayBuffer(0);
    if (batch.length > 0) this.open[lane] = this.begin();
    this.inFlight[lane]++;
    this.reports[lane] = false;
    this.gate.send(lane, buffer, batch.length, this.seen[lane], this.taken[lane]);
  }

  private begin(): BatchBytes {
    return new BatchBytes(this.buffers.take(LIMITS.batchSealBytes));
  }
}
