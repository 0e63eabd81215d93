/**
 * A key that only one process writes. A write that has timed out may still arrive, even after later ones. So each
 * write requires the revision that the previous one has seen, and a late one has no effect.
 */
import type { ShardStore } from '../../store.ts';

export class OwnKey {
  readonly key: string;
  private readonly store: ShardStore;
  /** 0 if the key was absent. */
  private modRevision = 0;

  constructor(store: ShardStore, key: string) {
    this.store = store;
    this.key = key;
  }

  /**
   * Returns the revision of the write, or undefined if the key had changed. The next call can then replace it.
   * @param lease empty for none
   * @throws ShardError
   */
  async put(value: Uint8Array, lease: string): Promise<number | undefined> {
    const { key, modRevision } = this;
    const { succeeded, revision, found } = await this.store.txn({
      compares: [{ key, modRevision }],
      changes: [{ put: key, value, ...(lease !== '' && { lease }) }],
      orElseGet: [key],
    });
    this.modRevision = succeeded ? revision : (found.at(0)?.modRevision ?? 0);
    return succeeded ? revision : undefined;
  }

  /** Call this when the key's lease has ended. */
  expired(): void {
    this.modRevision = 0;
  }
}
