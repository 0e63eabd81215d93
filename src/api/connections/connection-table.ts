/**
 * Values by a number that is not reused until the 32-bit counter wraps around.
 *
 * Each HTTP request is an entry, so a Map would be rehashed constantly. Its discarded tables would also keep
 * finished requests alive until the next full garbage collection.
 */
import { IntMap } from '../../platform/tables/int-map.ts';

export class ConnectionTable<Value> {
  private lastNumber = 1;
  private readonly indexes = new IntMap();
  /** Index 0 stays empty, because `indexes` returns it for an unknown number. */
  private readonly cells: (Value | undefined)[] = [undefined];
  private readonly free: number[] = [];

  get size(): number {
    return this.indexes.size;
  }

  /** Returns the value's number. It is never 0, which workers take for "no peer" or "no socket". */
  add(value: Value): number {
    do this.lastNumber = (this.lastNumber + 1) >>> 0;
    while (this.lastNumber === 0 || this.indexes.get(this.lastNumber) !== 0);
    const index = this.free.pop() ?? this.cells.length;
    this.cells[index] = value;
    this.indexes.set(this.lastNumber, index);
    return this.lastNumber;
  }

  get(number: number): Value | undefined {
    return this.cells[this.indexes.get(number)];
  }

  delete(number: number): void {
    const index = this.indexes.delete(number);
    if (index === 0) return;
    this.cells[index] = undefined;
    this.free.push(index);
  }

  /** Skips values that are deleted before the iteration reaches them. */
  *values(): Generator<Value> {
    for (const value of this.cells) if (value !== undefined) yield value;
  }
}
