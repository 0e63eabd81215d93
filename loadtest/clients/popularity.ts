/** A Zipf distribution over `count` names: the n-th is picked 1 / n^exponent as often as the first. */
export class Zipf {
  /** The cumulative probability up to each name. */
  private readonly upTo: Float64Array;

  /** @param exponent 0 gives a uniform distribution */
  constructor(count: number, exponent: number) {
    this.upTo = new Float64Array(count);
    let sum = 0;
    for (let i = 0; i < count; i++) {
      sum += (i + 1) ** -exponent;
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
