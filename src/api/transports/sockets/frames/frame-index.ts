/** Which locks and sessions a socket's waiting frames name. It is built only when upkeep is to pass them. */
import { IntMap } from '../../../../platform/tables/int-map.ts';
import type { FrameFormat, Sort } from '../../../../protocol/frame-format.ts';
import type { Waiting } from '../../../admission/overload/flows.ts';

export interface HeldFrame extends Waiting {
  readonly copy: Uint8Array;
  next: HeldFrame | undefined;
}

export class FrameIndex {
  /** The index forgets nothing, so it must be dropped when the frames before this one have been taken. */
  readonly end: number;
  private readonly format: FrameFormat;
  private readonly first: number;
  /** The last frame that names each key, counted from 1. */
  private readonly frames = new IntMap();
  /** The last frame that was read, and the number of the one after it. */
  private last: HeldFrame | undefined;
  private next: number;
  private readonly read: Sort = (_kind, key) => {
    this.add(this.next, key());
    return 0;
  };

  /** The frames with the numbers from `first` to before `end` wait. */
  constructor(format: FrameFormat, first: number, end: number) {
    this.format = format;
    this.first = this.next = first;
    this.end = end;
  }

  /** Reads the frames that are new since the last call. */
  update(oldest: HeldFrame | undefined): void {
    for (let frame = this.last ? this.last.next : oldest; frame !== undefined; frame = frame.next) {
      this.format.split(frame.copy, this.read);
      this.last = frame;
      this.next++;
    }
  }

  add(frame: number, key: number): void {
    this.frames.set(key, frame - this.first + 1);
  }

  isNamedFrom(frame: number, key: number): boolean {
    return this.first + this.frames.get(key) > frame;
  }
}
