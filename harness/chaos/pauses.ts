/** Measures pauses: the gaps between responses, by process and by group of slots. Times are in ms. */

/** The responses in the order of their arrival. */
export class ResponseLog {
  private readonly at: number[] = [];
  private readonly group: number[] = [];
  private readonly process: number[] = [];

  add(at: number, group: number, process: number): void {
    this.at.push(at);
    this.group.push(group);
    this.process.push(process);
  }

  /** The longest gaps between two responses, or between a response and either end of [from, to). */
  pauses(from: number, to: number, groups: number, processes: number): Pauses {
    const all = new Gaps(1, from);
    const byGroup = new Gaps(groups, from);
    const byProcess = new Gaps(processes, from);
    let count = 0;
    for (let i = firstFrom(this.at, from); i < this.at.length && this.at[i] < to; i++) {
      count++;
      all.responded(0, this.at[i]);
      byGroup.responded(this.group[i], this.at[i]);
      byProcess.responded(this.process[i], this.at[i]);
    }
    return {
      responses: count,
      allMs: all.longest(to)[0],
      byGroupMs: byGroup.longest(to),
      byProcessMs: byProcess.longest(to),
    };
  }
}

export interface Pauses {
  readonly responses: number;
  /** The longest time without any response. */
  readonly allMs: number;
  /** The longest time without a response on each group of slots. */
  readonly byGroupMs: readonly number[];
  /** The longest time without a response from each process. */
  readonly byProcessMs: readonly number[];
}

class Gaps {
  private readonly last: number[];
  private readonly longestGaps: number[];

  constructor(count: number, from: number) {
    this.last = Array.from({ length: count }, () => from);
    this.longestGaps = Array.from({ length: count }, () => 0);
  }

  responded(series: number, at: number): void {
    this.longestGaps[series] = Math.max(this.longestGaps[series], at - this.last[series]);
    this.last[series] = at;
  }

  longest(to: number): number[] {
    return this.longestGaps.map((gap, series) => Math.max(gap, to - this.last[series]));
  }
}

/** Returns the index of the first number ≥ `from` in an ascending list. */
function firstFrom(rising: readonly number[], from: number): number {
  let low = 0;
  let high = rising.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (rising[middle] < from) low = middle + 1;
    else high = middle;
  }
  return low;
}
