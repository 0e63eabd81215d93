/**
 * Decides when a reader of the trail is gone. The time in its record can't tell, because either wall clock may have
 * stepped. So the processes that trim a shard time how long each record stays unchanged, and add that to the record.
 * The sum outlasts their restarts, and the reader's next write resets it.
 */
import type { Clock } from '../platform/clock.ts';
import { LIMITS } from '../platform/limits.ts';
import { RunningClock } from '../platform/running-time.ts';
import { ShardError, type ShardStore } from '../storage/store.ts';
import { type ReaderRecord, replaceReader } from '../storage/trail/readers.ts';

/** A reader that runs writes its record within the shortest interval, so its silence is rarely stored. */
const SAVE_EVERY_MS = { min: 5_000, max: 600_000 };

/** A record that this process has seen unchanged, apart from its `silentMs`. */
interface Watched {
  readonly record: ReaderRecord;
  readonly silence: RunningClock;
}

export class ReaderSilence {
  private readonly store: ShardStore;
  private readonly clock: Clock;
  private readonly onGone: (reader: string) => void;
  private readonly ran: RunningClock;
  private gone = new Set<string>();
  private watched = new Map<string, Watched>();

  constructor(store: ShardStore, clock: Clock, onGone: (reader: string) => void) {
    this.store = store;
    this.clock = clock;
    this.onGone = onGone;
    this.ran = new RunningClock().startClock(clock.now());
  }

  /** How long ago, by the wall clock, the most silent of the remaining readers should have been given up. */
  get overdueMs(): number {
    const times = [...this.watched].flatMap(([id, { record }]) => (this.gone.has(id) ? [] : [record.at]));
    return Math.max(0, this.clock.wallMs() - LIMITS.trailReaderMs - Math.min(...times));
  }

  /**
   * Returns those of the readers that have been silent for `trailReaderMs`.
   *
   * @throws ShardError
   */
  async findGone(records: readonly (readonly [id: string, ReaderRecord])[]): Promise<Set<string>> {
    const now = this.clock.now();
    const watched = new Map<string, Watched>();
    const gone = new Set<string>();
    for (const [id, record] of records) {
      const known = this.watched.get(id);
      const isSame = known?.record.at === record.at && known.record.revision === record.revision;
      const silence = isSame ? known.silence : new RunningClock(record.silentMs).startClock(now);
      const one = { record, silence };
      watched.set(id, one);
      if (silenceOf(one, now) < LIMITS.trailReaderMs) continue;
      gone.add(id);
      // A record that already says so has been reported by the process that wrote it.
      if (!this.gone.has(id) && (record.silentMs ?? 0) < LIMITS.trailReaderMs) this.onGone(id);
    }
    [this.watched, this.gone] = [watched, gone];
    await this.save(this.ran.saveIntervalMs(now, SAVE_EVERY_MS), now);
    return gone;
  }

  /** Stores the silence of each record to which this process would add at least `minMs`. */
  async save(minMs = 1, now = this.clock.now()): Promise<void> {
    const writes = [...this.watched].map(async ([id, one]) => {
      const { record } = one;
      const { silentMs: savedMs = 0 } = record;
      const silentMs = silenceOf(one, now);
      if (savedMs >= LIMITS.trailReaderMs || silentMs - savedMs < minMs) return;
      const saved = { ...record, silentMs };
      await replaceReader(this.store, id, record, saved);
      this.watched.set(id, { ...one, record: saved });
    });
    // A full shard rejects these writes, and must still be trimmed. This process goes on counting.
    for (const write of await Promise.allSettled(writes))
      if (write.status === 'rejected' && !(write.reason instanceof ShardError)) throw write.reason;
  }

  /** Stops watching the records, because the shard keeps no entries or another process trims it. */
  clear(): void {
    this.watched = new Map();
  }
}

/** Several processes time the same silence, so their counts don't add up. */
function silenceOf({ record, silence }: Watched, now: number): number {
  return Math.max(record.silentMs ?? 0, silence.clockAt(now));
}
