/**
 * Records the position of each shard outside that shard: in two other shards, and in files of this
 * process. This reveals a restore even if it happened while all processes were stopped.
 *
 * After a crash, a recorded position is about LIMITS.positionEveryMs old. A restored copy that is at least
 * that recent goes undetected.
 */
import type { Clock } from '../../platform/clock.ts';
import { LIMITS } from '../../platform/limits.ts';
import type { ShardStore } from '../../storage/store.ts';
import {
  decodePosition,
  encodePosition,
  positionKey,
  type ShardPosition,
} from '../../storage/slots/positions.ts';

/** More copies would not be worth the extra writes. */
const SHARDS_THAT_REMEMBER = 2;

export interface PositionFiles {
  read(id: string): Promise<ShardPosition | undefined>;
  write(position: ShardPosition): Promise<void>;
}

export class ShardPositions {
  private readonly stores: readonly ShardStore[];
  private readonly files: PositionFiles;
  private readonly clock: Clock;
  readonly newId: () => string;

  /**
   * @param stores the stores of all shards; the caller may add more later
   * @param newId returns a random id for a shard that has none
   */
  constructor(stores: readonly ShardStore[], files: PositionFiles, clock: Clock, newId: () => string) {
    this.stores = stores;
    this.files = files;
    this.clock = clock;
    this.newId = newId;
  }

  /** Returns the recorded positions of the shard, from every source that responds in time. */
  async read(shard: string, id: string): Promise<ShardPosition[]> {
    const found: ShardPosition[] = [];
    const take = (position: ShardPosition | undefined): void => {
      if (position?.id === id) found.push(position);
    };
    const reads = this.othersOf(shard).map(async (store) => {
      const entry = await store.get(positionKey(shard));
      if (entry !== undefined) take(decodePosition(entry.value));
    });
    const all = Promise.allSettled([...reads, this.files.read(id).then(take)]);
    // Another shard that is down must not keep this one from being served.
    await new Promise<void>((resolve) => {
      const timer = this.clock.after(LIMITS.positionReadMs, resolve);
      void all.then(() => {
        timer.cancel();
        resolve();
      });
    });
    // A later response may be newer than the caller's next read of the shard, which would then look restored.
    return [...found];
  }

  /**
   * Rejects only if no copy could be written. A shard that is down has an alert of its own.
   * @param inShards whether this worker writes the position to the other shards too, and not only to the
   * file
   */
  async write(shard: string, position: ShardPosition, inShards: boolean): Promise<void> {
    const put = { put: positionKey(shard), value: encodePosition(position) };
    const stores = inShards ? this.othersOf(shard).slice(0, SHARDS_THAT_REMEMBER) : [];
    await Promise.any([
      this.files.write(position),
      ...stores.map((store) => store.txn({ compares: [], changes: [put] })),
    ]).catch(({ errors }: AggregateError) => Promise.reject(errors[0] as Error));
  }

  /**
   * Returns the other shards, starting with the next by name, so that all shards store about equally many
   * positions.
   */
  private othersOf(shard: string): ShardStore[] {
    const others = this.stores.filter(({ name }) => name !== shard);
    const after = (name: string): string => `${name > shard ? 0 : 1}${name}`;
    return others.sort((a, b) => (after(a.name) < after(b.name) ? -1 : 1));
  }
}
