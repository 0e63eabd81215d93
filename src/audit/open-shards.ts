/** The audit thread's connections to the shards. A new shard that has the name of a removed one gets its own. */
import { changedConnection, type ShardSettings } from '../platform/config/shards.ts';
import { LIMITS } from '../platform/limits.ts';
import { openStore } from '../storage/open.ts';
import type { ShardStore } from '../storage/store.ts';

export class OpenShards {
  private readonly dataFolder: string;
  private current: readonly { readonly shard: ShardSettings; readonly store: ShardStore }[] = [];
  private readonly removed = new Set<ShardStore>();

  constructor(dataFolder: string) {
    this.dataFolder = dataFolder;
  }

  get stores(): ShardStore[] {
    return this.current.map(({ store }) => store);
  }

  /** The shards that are least likely to go away: they are not being drained, and span the most regions. */
  get lasting(): ShardStore[] {
    const regionsOf = ({ place }: ShardSettings): number => place?.regions.length ?? 1;
    const staying = this.current.filter(({ shard }) => shard.weight > 0);
    const most = Math.max(...staying.map(({ shard }) => regionsOf(shard)));
    return staying.filter(({ shard }) => regionsOf(shard) === most).map(({ store }) => store);
  }

  set(shards: readonly ShardSettings[]): void {
    const before = this.current;
    this.current = shards.map((shard) => {
      const open = before.find(
        (one) => one.shard.name === shard.name && changedConnection(one.shard, shard).length === 0,
      );
      return { shard, store: open?.store ?? openStore(shard, this.dataFolder) };
    });
    for (const { store } of before) {
      if (this.stores.includes(store)) continue;
      this.removed.add(store);
      // The readers first finish its entries.
      setTimeout(() => this.removed.delete(store) && void store.close(), LIMITS.headsSettleMs).unref();
    }
  }

  async close(): Promise<void> {
    const stores = [...this.stores, ...this.removed];
    this.removed.clear();
    await Promise.all(stores.map((store) => store.close()));
  }
}
