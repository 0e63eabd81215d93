/** Times how long stored records stay unchanged, on this process's clock, so that no two clocks are compared. */
import type { Clock } from '../../platform/clock.ts';
import { LIMITS } from '../../platform/limits.ts';
import type { ShardStore } from '../../storage/store.ts';

export class Heartbeats {
  private readonly clock: Clock;
  private changes = new Map<string, { readonly version: unknown; readonly at: number }>();

  constructor(clock: Clock) {
    this.clock = clock;
  }

  /** @param versions the current version of every record, by a name of the caller's choice */
  observe(versions: readonly (readonly [string, unknown])[]): void {
    const at = this.clock.now();
    this.changes = new Map(
      versions.map(([name, version]) => {
        const last = this.changes.get(name);
        return [name, last !== undefined && last.version === version ? last : { version, at }];
      }),
    );
  }

  /** Call after a failed read. Nobody can write to a shard that is down, so its silence proves nothing. */
  forget(): void {
    this.changes.clear();
  }

  isSilent(name: string, forMs: number = LIMITS.publisherMs): boolean {
    return this.clock.now() - (this.changes.get(name)?.at ?? Infinity) > forMs;
  }

  /** For another process's record. Only one process can open an embedded shard, so there the other is gone. */
  isDead(name: string, store: ShardStore): boolean {
    return !store.engine.isShared || this.isSilent(name);
  }

  /** For this process's own record. An embedded shard needs no heartbeats. */
  mustWrite(name: string, store: ShardStore, stored: object | undefined, value: object): boolean {
    const isBeatDue = store.engine.isShared && this.isSilent(name, LIMITS.publisherMs / 6);
    return isBeatDue || JSON.stringify(stored) !== JSON.stringify(value);
  }
}
