/** How much each caller has used lately. All counts are halved together, so they keep their order. */

const HALF_LIFE_MS = 5_000;
/** Smaller counts are forgotten. */
const COUNT_MIN = 0.5;
/** With more keys than this, the counts are halved early. */
const KEYS_MAX = 16_384;

export interface Count {
  readonly value: number;
}

export class FadingCounts {
  private readonly counts = new Map<string, { value: number }>();
  private halvedAt = -Infinity;

  /** Returns the key's count, which follows later changes until it is forgotten. */
  add(key: string, amount: number, now: number): Count {
    const halvings = Math.floor((now - this.halvedAt) / HALF_LIFE_MS);
    if (halvings > 0) this.halve(halvings, now);
    if (this.counts.size >= KEYS_MAX) while (this.counts.size > KEYS_MAX / 2) this.halve(1, now);
    const count = this.counts.get(key) ?? { value: 0 };
    this.counts.set(key, count);
    count.value += amount;
    return count;
  }

  private halve(times: number, now: number): void {
    this.halvedAt = now;
    for (const [key, count] of this.counts) {
      count.value /= 2 ** times;
      if (count.value < COUNT_MIN) this.counts.delete(key);
    }
  }
}
