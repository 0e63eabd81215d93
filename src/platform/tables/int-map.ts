/**
 * A map from 32-bit integers to positive 31-bit integers, for entries that live for one request. A Map
 * is rehashed constantly as such entries come and go. This one uses linear probing, and a deletion
 * moves later cells back instead of leaving a marker.
 */
import { randomInt } from 'node:crypto';

const SIZE_MIN = 8;
/** A larger table is released when it is empty. */
const KEPT_SIZE_MAX = 8_192;
/** Random, so that a client can't choose keys that collide. */
const SEED = randomInt(2 ** 31);
const SPREAD = 0x9e3779b1;

export class IntMap {
  size = 0;
  /** Pairs of value (0 = free) and key. At most half are in use. */
  private cells = new Int32Array(2 * SIZE_MIN);
  private mask = SIZE_MIN - 1;

  /** Returns 0 if the key is missing. */
  get(key: number): number {
    return this.cells[2 * this.find(key)];
  }

  set(key: number, value: number): void {
    if (2 * this.size > this.mask) this.resize(2 * (this.mask + 1));
    const at = 2 * this.find(key);
    if (this.cells[at] === 0) this.size++;
    this.cells[at] = value;
    this.cells[at + 1] = key;
  }

  /** Returns the value that the key had, or 0. */
  delete(key: number): number {
    const { cells, mask } = this;
    let hole = this.find(key);
    const value = cells[2 * hole];
    if (value === 0) return 0;
    for (let i = (hole + 1) & mask; cells[2 * i] !== 0; i = (i + 1) & mask) {
      if (((i - this.home(cells[2 * i + 1])) & mask) < ((i - hole) & mask)) continue;
      cells[2 * hole] = cells[2 * i];
      cells[2 * hole + 1] = cells[2 * i + 1];
      hole = i;
    }
    cells[2 * hole] = 0;
    if (--this.size === 0 && mask >= KEPT_SIZE_MAX) this.resize(SIZE_MIN);
    return value;
  }

  /** A copy, in ascending order. */
  values(): Int32Array {
    return this.cells.filter((value, at) => at % 2 === 0 && value !== 0).sort();
  }

  /** The key's cell, or the free cell where it belongs. */
  private find(key: number): number {
    const { cells, mask } = this;
    let i = this.home(key);
    while (cells[2 * i] !== 0 && cells[2 * i + 1] !== (key | 0)) i = (i + 1) & mask;
    return i;
  }

  private home(key: number): number {
    const mixed = Math.imul(key ^ SEED, SPREAD);
    return Math.imul(mixed ^ (mixed >>> 16), SPREAD) >>> Math.clz32(this.mask);
  }

  private resize(size: number): void {
    const before = this.cells;
    this.cells = new Int32Array(2 * size);
    this.mask = size - 1;
    this.size = 0;
    for (let at = 0; at < before.length; at += 2) if (before[at] !== 0) this.set(before[at + 1], before[at]);
  }
}
