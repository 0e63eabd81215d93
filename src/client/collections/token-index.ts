/**
 * Finds locks by their tokens. Most are released before anything looks for them, so new ones wait in a list, and
 * their tokens are hashed only at the next lookup or when the list is full.
 */
import { Multimap } from './multimap.ts';

/** Indexing this many takes a few milliseconds. */
const RECENT_MAX = 8_192;

export class TokenIndex<T extends { readonly token: string; readonly serial: number }> {
  size = 0;
  lastSerial = 0;
  readonly #indexed = new Multimap<string, T>();
  /** The values with the latest serial numbers, with gaps for the deleted ones. */
  #recent: (T | undefined)[] = [];

  /** Returns the serial number that the value must keep. */
  add(value: T): number {
    if (this.#recent.length >= RECENT_MAX) this.#indexRecent();
    this.#recent.push(value);
    this.size++;
    return ++this.lastSerial;
  }

  /** The value must be in the index. */
  delete(value: T): void {
    const at = this.#recent.length - 1 - (this.lastSerial - value.serial);
    if (at >= 0) this.#recent[at] = undefined;
    else this.#indexed.delete(value.token, value);
    this.size--;
  }

  get(token: string): T[] {
    this.#indexRecent();
    return this.#indexed.get(token);
  }

  /** Returns a snapshot, oldest token first. */
  all(): T[] {
    this.#indexRecent();
    return this.#indexed.keys().flatMap((token) => this.#indexed.get(token));
  }

  #indexRecent(): void {
    for (const value of this.#recent) if (value) this.#indexed.add(value.token, value);
    this.#recent = [];
  }
}
