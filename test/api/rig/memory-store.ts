/** An embedded shard in memory. Its calls complete without timers, so it works with any clock. */
import { engineOf } from '../../../src/storage/engines.ts';
import { openCluster } from '../../../src/storage/slots/bootstrap.ts';
import { encodeRecord, NEW_SLOT, slotKey } from '../../../src/storage/slots/records.ts';
import type { Change, ShardStore, WatchEvent } from '../../../src/storage/store.ts';
import { ModelStore } from '../../sim/world/model-store.ts';
import { Random } from '../../../harness/random.ts';
import { Scheduler } from '../../sim/world/scheduler.ts';

/** Creates a shard that has these slots of a cluster, without owners. */
export async function createShard(name: string, slots: Iterable<number>): Promise<ShardStore> {
  const random = new Random(1);
  const data = new ModelStore(new Scheduler(random), random, name);
  const store = connect(data);
  const shards = [{ name, engine: 'embedded', endpoints: [], weight: 1 }] as const;
  await openCluster([store], { slots: 1, shards }, (bytes) => random.hex(bytes));
  // A bootstrap would choose the slots itself.
  const write = (change: Change): unknown => data.txn({ compares: [], changes: [change] }, name);
  const value = encodeRecord(NEW_SLOT);
  write({ delete: slotKey(0) });
  for (const slot of slots) write({ put: slotKey(slot), value });
  return store;
}

function connect(data: ModelStore): ShardStore {
  const { name } = data;
  return {
    name,
    engine: engineOf({ engine: 'embedded' }),
    get: async (key) => data.get(key),
    range: async (from, to, { limit, keysOnly = false, revision }) =>
      data.range(from, to, limit, keysOnly, revision),
    changedAfter: async (...query) => data.changedAfter(...query),
    txn: async (txn) => data.txn(txn, name),
    async commit({ termKey, termValue, expectedRevision, journalKey, buffer, entryAt, entryEnd, changes }) {
      const compares = [{ key: termKey, modRevision: expectedRevision }];
      const entry = { put: journalKey, value: buffer.subarray(entryAt, entryEnd) };
      return data.txn({ compares, changes: [{ put: termKey, value: termValue }, entry, ...changes] }, name);
    },
    confirm: async (termKey) => data.modRevision(termKey),
    grantLease: async () => '',
    revokeLease: async () => {},
    compact: async (revision) => data.compact(revision),
    status: async () => data.status(),
    close: async () => {},
    watch(from, to, afterRevision, onEvents) {
      const follow = (all: readonly WatchEvent[]): void => {
        const events = all.filter(({ key }) => key >= from && key < to);
        if (events.length > 0) queueMicrotask(() => data.watchers.has(follow) && onEvents(events));
      };
      data.watchers.add(follow);
      follow(data.eventsAfter(from, to, afterRevision)!);
      return { close: () => void data.watchers.delete(follow) };
    },
  };
}
