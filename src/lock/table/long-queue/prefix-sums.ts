/** A fixed number of integers ≥ 0, where a change and a sum each take log n steps (a Fenwick tree). */
export class PrefixSums {
  total = 0;
  private readonly values: Int32Array;
  /** `sums[i]` is the sum of the `i & -i` values before index `i`. */
  private readonly sums: Int32Array;

  constructor(length: number) {
    this.values = new Int32Array(length);
    this.sums = new Int32Array(length + 1);
  }

  set(index: number, value: number): void {
    const change = value - this.values[index];
    if (change === 0) return;
    this.values[index] = value;
    this.total += change;
    for (let i = index + 1; i < this.sums.length; i += i & -i) this.sums[i] += change;
  }

  sumBefore(index: number): number {
    let sum = 0;
    for (let i = index; i > 0; i -= i & -i) sum += this.sums[i];
    return sum;
  }

  /** The index of the first value above 0. There must be one. */
  firstPositive(): number {
    let index = 0;
    for (let step = 1 << (31 - Math.clz32(this.values.length)); step > 0; step >>= 1)
      if (index + step < this.sums.length && this.sums[index + step] === 0) index += step;
    return index;
  }
}
