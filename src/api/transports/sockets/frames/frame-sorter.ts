/**
 * Sorts the requests of a socket's frame that can't be taken at once:
 *
 * - Pings, and requests beyond the rate limit, get their responses now.
 * - Upkeep goes ahead, unless an earlier request that names the same lock or session still waits.
 * - The rest waits in order. So do the releases of a bulk job, because comparing all its names would slow it down.
 */
import { isRenewal, Kind, PING } from '../../../../platform/op.ts';
import { LIMITS } from '../../../../platform/limits.ts';
import type { FrameFormat, Sort } from '../../../../protocol/frame-format.ts';
import { type Arrival, type Gate, Part } from '../../../admission/gate.ts';
import { FrameIndex, type HeldFrame } from './frame-index.ts';

export const PINGS = Part.work + 1;
/** The part of each request of the frame that is being split. */
const parts = new Uint8Array(LIMITS.frameBytesMax / 8);
/** By part: its requests. */
export const requests = new Int32Array(PINGS + 1);
/** What has to stay with the new work. */
export const amongWork = { hasUpkeep: false, hasRenewal: false };

function keepWithWork(kind: number): number {
  amongWork.hasUpkeep = true;
  amongWork.hasRenewal ||= isRenewal(kind);
  return Part.work;
}

const concernsAnyLock = (kind: number): boolean => kind === Kind.cancel || kind === Kind.sessionEnd;

export class FrameSorter {
  private readonly gate: Gate;
  private readonly arrival: Arrival;
  private readonly format: FrameFormat;
  /** The frames of new work are numbered. Those from `taken` up to `next` wait. */
  private next = 0;
  private taken = 0;
  private index: FrameIndex | undefined;
  /** The last frame with a request that can concern any lock. */
  private anyLockIn = -1;
  private isBulkJob = false;
  private readonly byKind: Sort = (kind, _key, i) => {
    let part = kind === PING ? PINGS : this.gate.classify(kind, this.arrival);
    if (part === Part.upkeep && !isRenewal(kind) && this.mustFollow(kind)) part = keepWithWork(kind);
    if (part === Part.work && concernsAnyLock(kind)) this.anyLockIn = this.next;
    requests[part]++;
    return (parts[i] = part);
  };
  private readonly byLock: Sort = (kind, key, i) => {
    if (parts[i] === Part.upkeep && this.index!.isNamedFrom(this.taken, key())) {
      requests[Part.upkeep]--;
      requests[Part.work]++;
      parts[i] = keepWithWork(kind);
    }
    if (parts[i] === Part.work) this.index!.add(this.next, key());
    return parts[i];
  };

  constructor(gate: Gate, arrival: Arrival, format: FrameFormat) {
    this.gate = gate;
    this.arrival = arrival;
    this.format = format;
  }

  /** Afterwards, `requests` and `amongWork` describe the frame, and its format can join each part. */
  sort(frame: Uint8Array): void {
    const { flow } = this.arrival;
    requests.fill(0);
    amongWork.hasUpkeep = amongWork.hasRenewal = false;
    this.isBulkJob = !flow.isLight && !flow.upkeep.isLight;
    this.format.split(frame, this.byKind);
    if (requests[Part.upkeep] > 0 && this.hasWork) {
      this.index ??= new FrameIndex(this.format, this.taken, this.next);
      this.index.update(flow.first as HeldFrame | undefined);
      this.format.split(frame, this.byLock);
    }
    if (requests[Part.work] > 0) this.next++;
  }

  /** The oldest frame of new work no longer waits. */
  workTaken(): void {
    if (++this.taken >= (this.index?.end ?? 0)) this.index = undefined;
  }

  private get hasWork(): boolean {
    return this.taken < this.next || requests[Part.work] > 0;
  }

  /** Whether this upkeep stays behind new work, whatever its lock. A release could grant a wait that is being cancelled. */
  private mustFollow(kind: number): boolean {
    return this.hasWork && (this.isBulkJob || concernsAnyLock(kind) || this.anyLockIn >= this.taken);
  }
}
