/** Writes the many changes of a recovery to a halted shard. */
import { LIMITS } from '../../platform/limits.ts';
import type { Change, Compare, ShardStore } from '../../storage/store.ts';

/** Another writer changed the shard during the operation. */
export class ShardChanged extends Error {
  override readonly name = 'ShardChanged';
}

/** Writes changes in their order, in as few transactions as they fit in, and only while `guard` holds. */
export class PackedWriter {
  private readonly store: ShardStore;
  private readonly guard: Compare;
  private compares: Compare[] = [];
  private changes: Change[] = [];
  private bytes = 0;

  constructor(store: ShardStore, guard: Compare) {
    this.store = store;
    this.guard = guard;
  }

  /** Adds changes that must share a transaction, with an optional condition. */
  async add(changes: readonly Change[], compare?: Compare): Promise<void> {
    const bytes = changes.reduce((sum, change) => sum + ('put' in change ? change.value.length : 0) + 100, 0);
    const isFull = this.changes.length + changes.length >= LIMITS.txnOpsMax;
    if (isFull || this.bytes + bytes > LIMITS.commitBytesMax) await this.flush();
    this.changes.push(...changes);
    if (compare !== undefined) this.compares.push(compare);
    this.bytes += bytes;
  }

  async flush(): Promise<void> {
    const { changes } = this;
    if (changes.length === 0) return;
    const compares = [this.guard, ...this.compares];
    const { succeeded } = await this.store.txn({ compares, changes });
    if (!succeeded)
      throw new ShardChanged(`shard ${this.store.name} was changed by another writer during the recovery`);
    this.compares = [];
    this.changes = [];
    this.bytes = 0;
  }
}
