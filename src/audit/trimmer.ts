/**
 * Records the positions of this process's readers in the shards, and keeps each shard's backlog within its limit.
 * Each shard has a loop of its own that waits for no reader and no other shard, so the limit holds whatever else
 * has failed.
 */
import { type Clock, sleep } from '../platform/clock.ts';
import { LIMITS } from '../platform/limits.ts';
import type { ShardStore } from '../storage/store.ts';
import {
  type Bookmark,
  KAFKA_READER,
  type Position,
  positionIn,
  writeReader,
} from '../storage/trail/readers.ts';
import { Backlog, type Trimmed } from './backlog.ts';
import type { Stage } from './stage.ts';

const WARNING_RATIO = 0.5;

/** @param overdueMs for how much longer than a day entries have been kept for a silent reader, by the wall clock */
type OnTrimmed = (shard: string, trimmed: Trimmed, overdueMs: number) => void;

interface Shard {
  readonly backlog: Backlog;
  /** By reader: what this process has written last, and when by the monotonic clock. */
  readonly recorded: Map<string, Position & { readonly writtenAt: number }>;
  /** The position of Kafka, while this process speaks for the shard's publishers. */
  published: Position | undefined;
  /** Another process is known to trim the shard. */
  isDelegated: boolean;
  trimmedAt: number;
  hasWarned: boolean;
  /** The pass that is running or was the last. */
  pass: Promise<void>;
}

export class Trimmer {
  /** False in a gateway, which only records its position: it can't know which readers the owners expect. */
  mayDelete = true;
  private readonly expected: readonly string[];
  private readonly clock: Clock;
  private readonly stage: Stage;
  private readonly onTrimmed: OnTrimmed;
  private readonly bookmarks = new Map<string, Bookmark>();
  private readonly shards = new Map<ShardStore, Shard>();

  /** @param expected readers for which entries are kept even if this process has no bookmark of theirs */
  constructor(expected: readonly string[], clock: Clock, stage: Stage, onTrimmed: OnTrimmed) {
    this.expected = expected;
    this.clock = clock;
    this.stage = stage;
    this.onTrimmed = onTrimmed;
  }

  /** Starts trimming these shards, and stops trimming all others. */
  setStores(stores: readonly ShardStore[]): void {
    for (const store of this.shards.keys()) if (!stores.includes(store)) this.shards.delete(store);
    for (const store of stores) if (!this.shards.has(store)) void this.run(store);
  }

  /** @param bookmark how far a reader of all shards has delivered durably */
  setBookmark(reader: string, bookmark: Bookmark): void {
    this.bookmarks.set(reader, bookmark);
  }

  /** @param position up to which Kafka needs no entry of the shard; undefined if another process records that */
  setPublished(store: ShardStore, position: Position | undefined): void {
    const shard = this.shards.get(store);
    if (shard === undefined) return;
    shard.published = position;
    if (position === undefined) shard.recorded.delete(KAFKA_READER);
  }

  /** Leaves the shard to another process, so that its load doesn't grow with the cluster, or takes it back. */
  setDelegated(store: ShardStore, isDelegated: boolean): void {
    const shard = this.shards.get(store);
    if (shard !== undefined) shard.isDelegated = isDelegated;
  }

  /** Records the last positions and the silence of the other readers, and stops. */
  async stop(): Promise<void> {
    const shards = [...this.shards.values()];
    this.shards.clear();
    await Promise.all(
      shards.map(async (shard) => {
        await shard.pass;
        await this.pass(shard);
        await shard.backlog.silence.save();
      }),
    );
  }

  private async run(store: ShardStore): Promise<void> {
    const shard: Shard = {
      backlog: new Backlog(store, this.clock, (reader) =>
        this.stage.report(
          'info',
          'the audit trail is no longer kept for a reader that has been gone for a day',
          { shard: store.name, reader },
        ),
      ),
      recorded: new Map(),
      published: undefined,
      isDelegated: false,
      trimmedAt: -Infinity,
      hasWarned: false,
      pass: Promise.resolve(),
    };
    this.shards.set(store, shard);
    while (this.shards.get(store) === shard) {
      await (shard.pass = this.pass(shard));
      await sleep(this.clock, LIMITS.trailPollMs);
    }
    for (const step of ['record', 'trim']) this.stage.succeeded(`${step} ${store.name}`);
  }

  /** A full shard rejects the positions but accepts deletions, so the two steps fail independently. */
  private async pass(shard: Shard): Promise<void> {
    const { name } = shard.backlog.store;
    await this.stage.attempt(`record ${name}`, 'the position in the audit trail cannot be recorded', () =>
      this.record(shard),
    );
    if (this.clock.now() - shard.trimmedAt < LIMITS.trailTrimMs) return;
    await this.stage.attempt(`trim ${name}`, 'the audit trail of a shard cannot be trimmed', () =>
      this.trim(shard),
    );
  }

  private async record(shard: Shard): Promise<void> {
    const { store } = shard.backlog;
    const positions = new Map(
      Array.from(this.bookmarks, ([reader, bookmark]) => [reader, positionIn(bookmark, store.name)]),
    );
    if (shard.published !== undefined) positions.set(KAFKA_READER, shard.published);
    for (const [reader, position] of positions) {
      const now = this.clock.now();
      const last = shard.recorded.get(reader);
      const isSame = last?.revision === position.revision && last.history === position.history;
      if (isSame && now - last.writtenAt < LIMITS.trailReaderMs / 24) continue;
      await writeReader(store, reader, { ...position, at: this.clock.wallMs() });
      shard.recorded.set(reader, { ...position, writtenAt: now });
      shard.trimmedAt = -Infinity;
    }
  }

  private async trim(shard: Shard): Promise<void> {
    shard.trimmedAt = this.clock.now();
    const { name } = shard.backlog.store;
    if (shard.isDelegated || !this.mayDelete) {
      shard.backlog.suspend();
      return this.onTrimmed(name, { ratio: 0, droppedBytes: 0, losers: [] }, 0);
    }
    const trimmed = await shard.backlog.trim([...this.expected, ...this.bookmarks.keys()]);
    const { ratio, droppedBytes: bytes, losers: readers } = trimmed;
    if (bytes > 0)
      this.stage.report('error', 'the audit trail has a gap: the shard could not keep more of it', {
        shard: name,
        bytes,
        readers,
      });
    else if (ratio > WARNING_RATIO && !shard.hasWarned)
      this.stage.report('warn', 'the unread audit trail takes more than half of what the shard can keep', {
        shard: name,
      });
    shard.hasWarned = ratio > WARNING_RATIO;
    this.onTrimmed(name, trimmed, shard.backlog.silence.overdueMs);
  }
}
