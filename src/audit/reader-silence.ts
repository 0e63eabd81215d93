/**
 * Decides when a reader of the trail is gone. The time in its record can't tell, because either wall clock may have
 * stepped. So the processes that trim a shard time how long each record stays unchanged, and add that to the record.
 * The sum outlasts their restarts, and the reader's next write resets it.
 */
import type { Clock } from '../platform/clock.ts';
import { LIMITS } from '../platform/limits.ts';
import { ShardError, type ShardStore } from '../storage/store.ts';
import { type ReaderRecord, replaceReader } from '../storage/trail/readers.ts';

/** A process that stops forgets at most this much of a reader's silence. */
const RECORD_EVERY_MS = 600_000;

export class ReaderSilence {
  private readonly store: ShardStore;
  private readonly clock: Clock;
  private readonly onGone: (reader: string) => void;
  private gone = new Set<string>();
  /** By reader: its record as JSON, and when this process first saw that. */
  private seen = new Map<string, { readonly text: string; readonly at: number }>();

  constructor(store: ShardStore, clock: Clock, onGone: (reader: string) => void) {
    this.store = store;
    this.clock = clock;
    this.onGone = onGone;
  }

  /** Returns those of the readers that have been silent for `trailReaderMs`. */
  async findGone(records: readonly (readonly [id: string, ReaderRecord])[]): Promise<Set<string>> {
    const now = this.clock.now();
    const before = this.seen;
    this.seen = new Map();
    const gone = new Set<string>();
    const writes: Promise<void>[] = [];
    for (const [id, record] of records) {
      const text = JSON.stringify(record);
      const at = before.get(id)?.text === text ? before.get(id)!.at : now;
      this.seen.set(id, { text, at });
      const { silentMs: recordedMs = 0 } = record;
      const silentMs = recordedMs + Math.floor(now - at);
      if (silentMs >= LIMITS.trailReaderMs) gone.add(id);
      // A record that already says so has been reported by the process that wrote it.
      if (recordedMs >= LIMITS.trailReaderMs) continue;
      if (gone.has(id) && !this.gone.has(id)) this.onGone(id);
      if (now - at >= RECORD_EVERY_MS)
        writes.push(replaceReader(this.store, id, record, { ...record, silentMs }));
    }
    this.gone = gone;
    // A full shard rejects these writes, and must still be trimmed. This process goes on counting.
    for (const write of await Promise.allSettled(writes))
      if (write.status === 'rejected' && !(write.reason instanceof ShardError)) throw write.reason;
    return gone;
  }
}
