/**
 * A single-threaded simulation whose time advances only when there is nothing else to do.
 */
import { Chance } from './chance.ts';

interface Happening {
  readonly at: number;
  readonly run: () => void;
}

export class World extends Chance {
  /** Milliseconds. */
  now = 0;
  /** Sorted so that the next event is last. */
  private readonly coming: Happening[] = [];

  after(delayMs: number, run: () => void): void {
    const next = { at: this.now + Math.max(0, delayMs), run };
    const later = this.coming.findLastIndex(({ at }) => at > next.at);
    this.coming.splice(later + 1, 0, next);
  }

  pause(ms: number): Promise<void> {
    return new Promise((resolve) => this.after(ms, resolve));
  }

  /** Runs all events that are due by then, and the promise callbacks that they cause. */
  async until(time: number): Promise<void> {
    while (this.coming.length > 0 && this.coming.at(-1)!.at <= time) {
      const next = this.coming.pop()!;
      this.now = next.at;
      next.run();
      await new Promise((resolve) => setImmediate(resolve));
    }
    this.now = time;
  }
}

/** Advances time until the promise settles, up to a limit. */
export async function settled<T>(world: World, promise: Promise<T>, msMax = 60_000): Promise<T> {
  let isSettled = false;
  void promise.catch(() => undefined).then(() => (isSettled = true));
  const end = world.now + msMax;
  while (!isSettled) {
    if (world.now >= end) throw new Error(`not settled within ${msMax} ms`);
    await world.until(world.now + 50);
  }
  return promise;
}
