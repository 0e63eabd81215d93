import type { Popularity } from './steps.ts';

type Shared = Exclude<Popularity, 'own'>;

function weightOf(index: number, popularity: Shared): number {
  return popularity === 'uniform' ? 1 : (index + 1) ** -popularity.zipf;
}

/** The share of the picks that go to the most popular of `count` names. */
export function topShareOf(count: number, popularity: Shared): number {
  let sum = 0;
  for (let i = 0; i < count; i++) sum += weightOf(i, popularity);
  return 1 / sum;
}

/** A Zipf distribution over `count` names: the n-th is picked 1 / n^exponent as often as the first. */
export class Zipf {
  /** The cumulative probability up to each name. */
  private readonly upTo: Float64Array;

  constructor(count: number, popularity: Shared) {
    this.upTo = new Float64Array(count);
    let sum = 0;
    for (let i = 0; i < count; i++) {
      sum += weightOf(i, popularity);
      this.upTo[i] = sum;
    }
    for (let i = 0; i < count; i++) this.upTo[i] /= sum;
  }

  /** @param random a number in [0, 1) */
  pick(random: number): number {
    let low = 0;
    let high = this.upTo.length - 1;
    while (low < high) {
      const middle = (low + high) >> 1;
      if (this.upTo[middle] > random) high = middle;
      else low = middle + 1;
    }
    return low;
  }
}
