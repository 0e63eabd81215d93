/** Priority queues whose values can be moved and removed in O(log n). */

let entries = 0;

/** A value's position in one heap. Of two entries with the same key, the older one comes first. */
export class Entry<T> {
  readonly value: T;
  readonly age = entries++;
  key = 0;
  /** -1 while the entry is not in the heap. */
  index = -1;

  constructor(value: T) {
    this.value = value;
  }
}

/** A binary min-heap. Callers keep their entries, which saves a lookup on the hot path. */
export class Heap<T> {
  readonly #entries: Entry<T>[] = [];

  get first(): Entry<T> | undefined {
    return this.#entries[0];
  }

  /** Adds the entry, or moves it. */
  set(entry: Entry<T>, key: number): void {
    entry.key = key;
    this.#sift(entry, entry.index < 0 ? this.#entries.push(entry) - 1 : entry.index);
  }

  delete(entry: Entry<T>): void {
    if (entry.index < 0) return;
    const last = this.#entries.pop()!;
    if (last !== entry) this.#sift(last, entry.index);
    entry.index = -1;
  }

  /** Moves the gap at `index` up or down to where the entry belongs, and fills it. */
  #sift(entry: Entry<T>, index: number): void {
    const all = this.#entries;
    for (;;) {
      let next = (index - 1) >> 1;
      if (index === 0 || isBefore(all[next], entry)) {
        next = 2 * index + 1;
        if (next + 1 < all.length && isBefore(all[next + 1], all[next])) next++;
        if (next >= all.length || isBefore(entry, all[next])) break;
      }
      (all[index] = all[next]).index = index;
      index = next;
    }
    (all[index] = entry).index = index;
  }
}

function isBefore<T>(a: Entry<T>, b: Entry<T>): boolean {
  return a.key < b.key || (a.key === b.key && a.age < b.age);
}

/**
 * A heap that finds its entries by value. Without keys it is first in, first out. A `Set` would not do for that,
 * because finding its first value steps over the deleted ones.
 */
export class Queue<T> {
  readonly #heap = new Heap<T>();
  readonly #entries = new Map<T, Entry<T>>();

  get size(): number {
    return this.#entries.size;
  }

  get first(): T | undefined {
    return this.#heap.first?.value;
  }

  /** Infinity if the queue is empty. */
  get firstKey(): number {
    return this.#heap.first?.key ?? Infinity;
  }

  set(value: T, key = 0): this {
    const entry = this.#entries.get(value) ?? new Entry(value);
    this.#entries.set(value, entry);
    this.#heap.set(entry, key);
    return this;
  }

  delete(value: T): boolean {
    const entry = this.#entries.get(value);
    if (entry) this.#heap.delete(entry);
    return this.#entries.delete(value);
  }

  shift(): T | undefined {
    const { first } = this;
    this.delete(first!);
    return first;
  }
}
