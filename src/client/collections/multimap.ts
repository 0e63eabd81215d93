/** An index with any number of values per key. A key with one value, which is the usual case, needs no set. */
export class Multimap<K, V extends object> {
  readonly #byKey = new Map<K, V | Set<V>>();

  /** The number of keys. */
  get size(): number {
    return this.#byKey.size;
  }

  has(key: K): boolean {
    return this.#byKey.has(key);
  }

  keys(): K[] {
    return [...this.#byKey.keys()];
  }

  /** Returns a snapshot, oldest first. */
  get(key: K): V[] {
    const found = this.#byKey.get(key);
    if (found instanceof Set) return [...found];
    return found ? [found] : [];
  }

  add(key: K, value: V): void {
    const found = this.#byKey.get(key);
    if (found instanceof Set) found.add(value);
    else this.#byKey.set(key, found ? new Set([found, value]) : value);
  }

  delete(key: K, value: V): void {
    const found = this.#byKey.get(key);
    if (found === value || (found instanceof Set && found.delete(value) && found.size === 0)) {
      this.#byKey.delete(key);
    }
  }
}
