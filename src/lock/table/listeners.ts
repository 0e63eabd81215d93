/**
 * The clients that are notified when a claim is lost, by the claim's row. Listeners that fit into
 * the row itself are not stored here. Most forwarded claims need an entry, so this is a flat hash
 * table: open addressing with linear probing and backward-shift deletion.
 */
import type { Listener } from '../waiter.ts';

/** Row (0 = free), peer, origin. */
const WORDS = 3;
const SIZE_MIN = 8;
/** A larger table is released when it is empty. */
const KEPT_SIZE_MAX = 1_024;
/** See row-index.ts. */
const SPREAD = 0x9e3779b1;

export class Listeners {
  private cells = new Uint32Array(WORDS * SIZE_MIN);
  private mask = SIZE_MIN - 1;
  private count = 0;

  /** Replaces the listener that the row had. */
  set(row: number, peer: number, origin: number): void {
    let at = this.probe(row);
    if (this.cells[at] === 0) {
      if (4 * this.count > 3 * this.mask) {
        this.resize(2 * (this.mask + 1));
        at = this.probe(row);
      }
      this.count++;
    }
    const { cells } = this;
    cells[at] = row;
    cells[at + 1] = peer;
    cells[at + 2] = origin;
  }

  get(row: number): Listener | undefined {
    const at = this.probe(row);
    return this.cells[at] === 0 ? undefined : { peer: this.cells[at + 1], origin: this.cells[at + 2] };
  }

  delete(row: number): void {
    const { cells, mask } = this;
    let hole = this.probe(row) / WORDS;
    if (cells[WORDS * hole] === 0) return;
    for (let i = (hole + 1) & mask; cells[WORDS * i] !== 0; i = (i + 1) & mask) {
      // A cell may move back only if its search begins at the hole or before it.
      if (((i - this.home(cells[WORDS * i])) & mask) < ((i - hole) & mask)) continue;
      copyCell(cells, WORDS * i, cells, WORDS * hole);
      hole = i;
    }
    cells[WORDS * hole] = 0;
    if (--this.count === 0 && mask >= KEPT_SIZE_MAX) this.resize(SIZE_MIN);
  }

  /** The position of the row's entry, or of the free cell where it belongs. */
  private probe(row: number): number {
    const { cells, mask } = this;
    let i = this.home(row);
    while (cells[WORDS * i] !== 0 && cells[WORDS * i] !== row) i = (i + 1) & mask;
    return WORDS * i;
  }

  private home(row: number): number {
    return Math.imul(row, SPREAD) >>> Math.clz32(this.mask);
  }

  private resize(size: number): void {
    const before = this.cells;
    this.cells = new Uint32Array(WORDS * size);
    this.mask = size - 1;
    for (let i = 0; i < before.length; i += WORDS) {
      if (before[i] !== 0) copyCell(before, i, this.cells, this.probe(before[i]));
    }
  }
}

function copyCell(from: Uint32Array, at: number, to: Uint32Array, toAt: number): void {
  for (let i = 0; i < WORDS; i++) to[toAt + i] = from[at + i];
}
