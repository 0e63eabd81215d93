/**
 * A head is the last event of a slot's hash chain. It is updated in place: an object or a string per event would live
 * until the slot's next event, which is long enough for the garbage collector to copy it.
 */
import { Buffer } from 'node:buffer';
import { HASH_CHARACTERS } from './event.ts';

export interface Head {
  /** The number of the last record. */
  readonly number: number;
  /**
   * The last event's index among the events with this number, or −1 if there is none. Events and stored heads call
   * it `place`.
   */
  readonly ordinal: number;
  /** Whether more events with this number will follow. */
  readonly unfinished: boolean;
  /** Hash of the last event, if there has been one. */
  readonly hash?: string | undefined;
  readonly shard: string;
  /**
   * Only if unfinished: the revision of the entry with the last record. Records of one number can't be told apart,
   * so a reader that starts before that entry needs this to skip them.
   */
  readonly revision?: number | undefined;
}

/** A record can name any slot of 16 bits. */
export const SLOT_COUNT_MAX = 0x1_0000;

export class Heads {
  // ---- the fields of `Head`, by slot. A slot without a record has the number 0
  readonly numbers = new Float64Array(SLOT_COUNT_MAX);
  readonly ordinals = new Int32Array(SLOT_COUNT_MAX);
  readonly unfinished = new Uint8Array(SLOT_COUNT_MAX);
  /** Only the slots that are unfinished. */
  readonly revisions = new Map<number, number>();
  readonly shards: string[] = Array<string>(SLOT_COUNT_MAX).fill('');
  /** HASH_CHARACTERS bytes per slot; zeros if it has no event. */
  readonly hashes = Buffer.alloc(SLOT_COUNT_MAX * HASH_CHARACTERS);
  readonly hashesView = new DataView(this.hashes.buffer);
  private readonly isChanged = new Uint8Array(SLOT_COUNT_MAX);
  private readonly changed: number[] = [];

  constructor(stored: ReadonlyMap<number, Head>) {
    for (const [slot, { number, ordinal, unfinished, hash = '', shard, revision }] of stored) {
      if (revision !== undefined) this.revisions.set(slot, revision);
      this.set(slot, number, ordinal, unfinished, shard);
      this.hashes.write(hash, slot * HASH_CHARACTERS, HASH_CHARACTERS, 'latin1');
    }
    this.forgetChanges();
  }

  set(slot: number, number: number, ordinal: number, unfinished: boolean, shard: string): void {
    this.numbers[slot] = number;
    this.ordinals[slot] = ordinal;
    this.unfinished[slot] = unfinished ? 1 : 0;
    this.shards[slot] = shard;
    if (this.isChanged[slot] === 1) return;
    this.isChanged[slot] = 1;
    this.changed.push(slot);
  }

  hasHash(slot: number): boolean {
    return this.hashes[slot * HASH_CHARACTERS] !== 0;
  }

  hashOf(slot: number): string | undefined {
    const at = slot * HASH_CHARACTERS;
    return this.hasHash(slot) ? this.hashes.toString('latin1', at, at + HASH_CHARACTERS) : undefined;
  }

  /** Returns copies of the heads that have changed since the last call. */
  takeChanged(): Map<number, Head> {
    const heads = new Map<number, Head>();
    for (const slot of this.changed)
      heads.set(slot, {
        number: this.numbers[slot],
        ordinal: this.ordinals[slot],
        unfinished: this.unfinished[slot] === 1,
        hash: this.hashOf(slot),
        shard: this.shards[slot],
        revision: this.revisions.get(slot),
      });
    this.forgetChanges();
    return heads;
  }

  private forgetChanges(): void {
    for (const slot of this.changed) this.isChanged[slot] = 0;
    this.changed.length = 0;
  }
}
