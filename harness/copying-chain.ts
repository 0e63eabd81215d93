/** A chain that returns copies of its events, which tests can keep. */
import { Buffer } from 'node:buffer';
import { Chain } from '../src/audit/chain.ts';

/** A serialized event. */
export interface ChainedEvent {
  readonly slot: number;
  /** The event's JSON is `bytes[from, to)`. */
  readonly bytes: Buffer;
  readonly from: number;
  readonly to: number;
  /**
   * The lock key (namespace, NUL, name) is `entry[keyAt, keyAt + keyLength)`. The length is 0 if the event
   * has no lock.
   */
  readonly entry: Uint8Array;
  readonly keyAt: number;
  readonly keyLength: number;
}

export class CopyingChain extends Chain {
  add(shard: string, entry: Uint8Array): ChainedEvent[] {
    const events: ChainedEvent[] = [];
    this.stream(shard, entry, {
      append({ slot, json, keyAt, keyLength }) {
        events.push({ slot, bytes: Buffer.from(json), from: 0, to: json.length, entry, keyAt, keyLength });
      },
    });
    return events;
  }
}
