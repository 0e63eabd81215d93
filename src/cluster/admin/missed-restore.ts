/**
 * Keeps out a shard that was added after a backup and left out of its restore. The restored shards have that
 * shard's slots again, so each of them would be served twice.
 */
import { ClusterMismatch, respondsSoon } from '../../storage/slots/bootstrap.ts';
import { type Membership, newestPlan, placeMembers, readMembership } from '../../storage/slots/membership.ts';
import { SLOT_PREFIX } from '../../storage/slots/records.ts';
import { compareMarks, readMark, replaceMark, type RestoreMark } from '../../storage/slots/restore-mark.ts';
import { prefixEnd, ShardError, type ShardStore } from '../../storage/store.ts';

interface Seen extends Membership {
  readonly store: ShardStore;
  readonly mark: RestoreMark;
  readonly modRevision: number;
  readonly hasSlots: boolean;
}

/** Ignores shards that don't respond. @throws ClusterMismatch */
export async function checkNoneMissedRestore(stores: readonly ShardStore[]): Promise<void> {
  const reads = stores.map((store) =>
    respondsSoon(store, read(store)).catch((error: unknown) => {
      if (error instanceof ShardError) return [];
      throw error;
    }),
  );
  check((await Promise.all(reads)).flat());
}

/**
 * Checks the shards of a new plan, and copies the last restore's mark to those without slots, because they
 * may outlast all shards that have it.
 * @throws ClusterMismatch, ShardError
 */
export async function passOnRestoreMark(stores: readonly ShardStore[]): Promise<void> {
  const all = await Promise.all(stores.map(read));
  check(all);
  for (const one of all) {
    const [newest] = restoredLater(one, all);
    if (newest !== undefined && !one.hasSlots) await replaceMark(one.store, one.modRevision, newest.mark);
  }
}

function check(all: readonly Seen[]): void {
  for (const one of all) {
    const { name } = one.store;
    // Older versions don't pass their marks on to new shards.
    const restored = restoredLater(one, all).filter(({ mark }) => mark.floor !== undefined);
    const plan = newestPlan(restored);
    if (restored.length === 0 || !one.cluster || placeMembers(one.cluster, plan).includes(name)) continue;
    if (one.hasSlots || (one.plan?.version ?? 0) > (plan?.version ?? 0))
      throw new ClusterMismatch(
        `shard ${name} has outdated data, because the cluster was restored without it: ` +
          'delete its lines from the shards file, or empty its folder or etcd',
      );
  }
}

/** Returns the shards of the same place that have a later mark, latest first. */
function restoredLater({ cluster, mark }: Seen, all: readonly Seen[]): Seen[] {
  return all
    .filter((other) => other.cluster?.place === cluster?.place && compareMarks(other.mark, mark) > 0)
    .sort((a, b) => compareMarks(b.mark, a.mark));
}

async function read(store: ShardStore): Promise<Seen> {
  const [membership, mark, slots] = await Promise.all([
    readMembership(store),
    readMark(store),
    store.range(SLOT_PREFIX, prefixEnd(SLOT_PREFIX), { limit: 1, keysOnly: true }),
  ]);
  return { store, ...membership, ...mark, hasSlots: slots.entries.length > 0 };
}
