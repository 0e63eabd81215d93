/** Gives a shard the backlog that hours without a reader of the audit trail would leave, within seconds. */
import { until } from '../../../harness/patience.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import { openEtcdStore } from '../../../src/storage/etcd/store.ts';
import { TRAIL_PREFIX, trailKey } from '../../../src/storage/slots/records.ts';
import { prefixEnd } from '../../../src/storage/store.ts';
import { writeReader } from '../../../src/storage/trail/readers.ts';
import { applyLoad } from '../../load/load.ts';
import { type RunningSystem, totalsOf } from '../../system/system.ts';

const FILLED_RATIO = 0.99;
const MEASURED_WITHIN_MS = 600_000;

/**
 * Fills the backlog with the most keys that fit: copies of the entry of a single op. It is kept for an audit log
 * that never comes back, and for Kafka if the system publishes. Returns the number of keys.
 */
export async function fillBacklog(system: RunningSystem): Promise<number> {
  const store = openEtcdStore({
    name: 's0',
    engine: 'etcd',
    endpoints: system.cluster.endpoints[0],
    weight: 1,
  });
  try {
    await writeReader(store, 'removed', { revision: 0, at: Date.now() });
    const oneByOne = { workload: 'acquire-release', rate: 20, opsPerFrame: 1, sockets: 1 };
    await applyLoad(system, { ...oneByOne, seconds: 1, warmupSeconds: 0 });
    const { entries } = await store.range(TRAIL_PREFIX, prefixEnd(TRAIL_PREFIX), { limit: 10 });
    const [{ value }] = entries.toSorted((a, b) => a.value.length - b.value.length);
    const { quotaBytes } = await store.status();
    const keys = Math.floor((FILLED_RATIO * quotaBytes) / 4 / (value.length + LIMITS.keyOverheadBytes));
    // The term has ended, and its name is as long as a real one.
    const term = '0'.repeat(entries[0].key.lastIndexOf('/') - TRAIL_PREFIX.length);
    // Readers expect a page to end with the last entry of a revision.
    for (let seq = 1; seq <= keys; seq += LIMITS.trailPageEntries) {
      const changes = Array.from({ length: LIMITS.trailPageEntries }, (_, i) => ({
        put: trailKey(term, seq + i),
        value,
      }));
      await store.txn({ compares: [], changes });
    }
    const isMeasured = async (): Promise<boolean> =>
      (await totalsOf(system.targets, ['holdfast_audit_backlog_ratio']))[0] > 0.95 * FILLED_RATIO;
    await until(isMeasured, { timeout: MEASURED_WITHIN_MS, interval: 500 });
    return keys;
  } finally {
    await store.close();
  }
}
