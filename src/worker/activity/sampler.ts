/**
 * Chooses the events that are counted, so that counting costs the same at any rate: each
 * one while there are few, else one of many, which then counts for as many.
 *
 * The gaps between counted events vary at random. With equal gaps, events in a regular
 * order would be counted always or never.
 */
import { LIMITS } from '../../platform/limits.ts';

export class Sampler {
  /** Mean distance of counted events. */
  private distance = 1;
  /** The same for the gap that is running. */
  private weight = 1;
  /** Events that are still left out. */
  private left = 0;
  private counted = 0;
  private random = 0x9e3779b9;

  /** Returns for how many events this one counts; 0: it is left out. Runs for every op. */
  next(): number {
    if (this.left === 0) return this.count();
    this.left--;
    return 0;
  }

  /** To be called at every tick of the worker: adapts to fewer events. */
  tick(): void {
    if (this.distance > 1 && this.counted < LIMITS.topCountedATick / 4) {
      this.distance /= 2;
      this.left = Math.min(this.left, 2 * (this.distance - 1));
      this.weight = this.distance;
    }
    this.counted = 0;
  }

  private count(): number {
    const { weight } = this;
    if (++this.counted % LIMITS.topCountedATick === 0) this.distance *= 2;
    this.weight = this.distance;
    this.left = this.distance === 1 ? 0 : this.below(2 * this.distance - 1);
    return weight;
  }

  /** A random integer from 0 to `end` − 1, from a linear congruential generator. */
  private below(end: number): number {
    this.random = (Math.imul(this.random, 1_664_525) + 1_013_904_223) >>> 0;
    return Math.floor((this.random / 2 ** 32) * end);
  }
}
