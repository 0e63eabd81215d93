/** How much a caller has asked for lately. Everything that serves light callers first uses this meter. */
import { LIMITS } from '../limits.ts';

/** Frequent additions share one step of fading. */
const STEP_MS = 20;

/** A sum in which older amounts fade. Under a steady load, it is the amount per `windowMs`. */
export class Demand {
  /** As of the last `add`. */
  value = 0;
  private readonly windowMs: number;
  private fadedAt = -Infinity;

  constructor(windowMs: number) {
    this.windowMs = windowMs;
  }

  /** Returns the new value. */
  add(amount: number, now: number): number {
    if (now - this.fadedAt >= STEP_MS) {
      this.value *= Math.exp((this.fadedAt - now) / this.windowMs);
      this.fadedAt = now;
    }
    return (this.value += amount);
  }
}

/** Remembers a value for at least the last LIMITS.flowsMax callers, and at most twice as many. */
export class RecentCallers<Value> {
  private newer = new Map<string, Value>();
  private older = new Map<string, Value>();

  get(key: string, create: () => Value): Value {
    let value = this.newer.get(key);
    if (value !== undefined) return value;
    value = this.older.get(key) ?? create();
    if (this.newer.size >= LIMITS.flowsMax) [this.older, this.newer] = [this.newer, new Map()];
    this.newer.set(key, value);
    return value;
  }
}

/** Expensive reads are rare, so they are remembered for several seconds. */
export const newReadDemand = (): Demand => new Demand(7_000);
