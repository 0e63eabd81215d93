/** Measures the time from the release of a lock with waiters to the next grant. */
import type { Recorder } from '../results/recorder.ts';

export class HandOffs {
  private readonly recorder: Recorder;
  /** For each name, when its release was sent; 0 once a grant has followed. */
  private readonly releasedAt: Float64Array;
  /** For each name, the number of outstanding acquires that may wait. */
  private readonly waiting: Int32Array;

  constructor(names: number, recorder: Recorder) {
    this.recorder = recorder;
    this.releasedAt = new Float64Array(names);
    this.waiting = new Int32Array(names);
  }

  requested(name: number): void {
    this.waiting[name]++;
  }

  released(name: number, now: number): void {
    this.releasedAt[name] = this.waiting[name] > 0 ? now : 0;
  }

  /** The acquire sent at `sentAt` got its final response. Returns whether the lock was handed off to it. */
  responded(name: number, sentAt: number, now: number, isGranted: boolean): boolean {
    this.waiting[name]--;
    const releasedAt = this.releasedAt[name];
    if (!isGranted || releasedAt <= sentAt) return false;
    this.releasedAt[name] = 0;
    this.recorder.handedOff(releasedAt, now);
    return true;
  }
}
