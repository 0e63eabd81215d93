/**
 * This process's copy of the cluster's API keys. It merges the copies of all shards into its own, and its own into
 * each shard that is behind. Its copy only grows, so an outage or a shard that went back in time takes nothing away.
 */
import { type Clock, sleep, type Timer, within } from '../../../platform/clock.ts';
import { type KeyRecord, mergeKeyRecords, NO_KEYS } from '../../../platform/config/access/key-record.ts';
import type { ShardSettings } from '../../../platform/config/shards.ts';
import type { Log } from '../../../platform/log.ts';
import type { ShardStore } from '../../../storage/store.ts';
import { type CopyHost, FollowedCopy } from './followed-copy.ts';

export const POLL_MS = 1_000;

export interface FollowerSettings {
  /** The ids of the cluster and of this process. */
  readonly cluster: string;
  readonly process: string;
  /** `names` has each shard at its number. */
  readonly shards: { readonly current: readonly ShardSettings[]; readonly names: readonly string[] };
  openStore(shard: ShardSettings): ShardStore;
  /** Whether this process's keys file has the id. */
  isInFile(id: string): boolean;
  readonly clock: Clock;
  readonly log: Log<'info' | 'warn'>;
}

export class KeyFollower {
  readonly settings: FollowerSettings;
  /** Failed visits to shards. */
  errors = 0;
  private onChange: (record: KeyRecord) => void = () => {};
  /** Undefined until one copy has been read. */
  private own: KeyRecord | undefined;
  /** By the shard's number, because a later shard may have the same name. */
  private readonly followed = new Map<number, FollowedCopy>();
  private readonly host: CopyHost;
  private timer: Timer | undefined;
  private isStopped = false;

  constructor(settings: FollowerSettings) {
    const { cluster, process, log } = settings;
    this.settings = settings;
    this.host = {
      cluster,
      process,
      record: () => this.own,
      adopt: (copy) => this.adopt(copy),
      receiptFor: (id) => ({ isInFile: settings.isInFile(id) }),
      failed: (shard, cause, isNew) => {
        this.errors++;
        if (isNew)
          log.warn({ shard }, `the stored API keys can't be read or repaired in shard ${shard}: ${cause}`);
      },
    };
  }

  get record(): KeyRecord {
    return this.own ?? NO_KEYS;
  }

  /** One for each current shard. */
  get copies(): FollowedCopy[] {
    const { shards, openStore, log } = this.settings;
    if (this.isStopped) return [...this.followed.values()];
    const current = new Map(shards.current.map((shard) => [shards.names.indexOf(shard.name), shard]));
    for (const [number, copy] of this.followed) {
      if (current.has(number)) continue;
      this.followed.delete(number);
      copy
        .close()
        .catch((err: unknown) => log.warn({ err, shard: copy.name }, 'could not close a removed shard'));
    }
    return Array.from(current, ([number, shard]) =>
      this.followed.getOrInsertComputed(
        number,
        () => new FollowedCopy(shard.name, () => openStore(shard), this.host),
      ),
    );
  }

  /**
   * Resolves when one copy has been read. Before that, the process can't tell any key from a revoked one, so it must
   * not authenticate. The other shards get a moment, because the fastest may be behind.
   */
  async start(): Promise<void> {
    const { clock } = this.settings;
    await within(POLL_MS, Promise.all(this.copies.map((copy) => copy.sync())), undefined, clock);
    this.pollLater();
    while (this.own === undefined) await sleep(clock, POLL_MS / 10);
  }

  /** Calls `onChange` now, and with each new record before any other process is told that this one has it. */
  subscribe(onChange: (record: KeyRecord) => void): void {
    this.onChange = onChange;
    onChange(this.record);
  }

  async stop(): Promise<void> {
    this.isStopped = true;
    this.timer?.cancel();
    await Promise.all(this.copies.map((copy) => copy.close()));
  }

  /** Merges a copy or a change into this process's record, and returns that. The shards get it at their next visit. */
  adopt(other: KeyRecord): KeyRecord {
    const merged = mergeKeyRecords(this.record, other);
    const isChanged = merged !== this.record;
    this.own = merged;
    if (isChanged) {
      this.onChange(merged);
      this.settings.log.info(
        { keys: merged.keys.length, revoked: merged.revoked.length },
        'loaded the stored API keys',
      );
    }
    return merged;
  }

  private pollLater(): void {
    this.timer = this.settings.clock.after(POLL_MS, () => {
      for (const copy of this.copies) copy.poll();
      this.pollLater();
    });
  }
}
