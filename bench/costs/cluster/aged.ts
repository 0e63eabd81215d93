/** The part `aged` of `npm run bench -- faults`: a failover after many ops that each had a commit of their own. */
import { randomBytes } from 'node:crypto';
import { whole } from '../../../loadtest/report/text.ts';
import { openEtcdStore } from '../../../src/storage/etcd/store.ts';
import { eachEntry } from '../../../src/storage/store.ts';
import type { HeldLocks } from '../../../harness/chaos/held-locks.ts';
import { Line } from '../../../harness/chaos/line.ts';
import type { RunningSystem } from '../../system/system.ts';
import { median } from '../../../loadtest/results/statistics.ts';
import { failover, type Figure } from './failover.ts';

const SLOWDOWN_MAX = 1.5;
const KEYS_MAX = 30_000;
/** The state of more locks than this may have a longer journal. */
const KEYS_MAX_LOCKS = 1_000_000;

/** Compares the cluster as it is with the same cluster after `ops` more. Each kill shortens journals, so each run ages it again. */
export async function aged(
  system: RunningSystem,
  held: HeldLocks,
  runs: number,
  ops: number,
): Promise<Figure[]> {
  const [young] = await failover('kill', system, held, runs);
  let keys = 0;
  const times: number[] = [];
  for (let run = 0; run < runs; run++) {
    await trickle(system.targets[0].wsUrl, `job/${run}`, ops);
    for (const endpoints of system.cluster.endpoints) keys = Math.max(keys, await countKeys(endpoints));
    const [{ value }] = await failover('kill', system, held, 1);
    times.push(value);
  }
  const after = `after ${whole(ops)} unbatched ops`;
  const served = `all slots served, median of ${runs}`;
  return [
    { what: `kill -9 before any unbatched op: ${served}`, value: young.value, unit: 'ms', target: Infinity },
    {
      what: `kill -9 ${after}: ${served}`,
      value: median(times),
      unit: 'ms',
      target: SLOWDOWN_MAX * young.value,
    },
    {
      what: `most keys in a shard ${after}`,
      value: keys,
      unit: '',
      target: held.count > KEYS_MAX_LOCKS ? Infinity : KEYS_MAX,
    },
  ];
}

/** One caller acquires and releases one new lock after another. */
async function trickle(wsUrl: string, prefix: string, ops: number): Promise<void> {
  const line = new Line({ wsUrl: () => wsUrl });
  try {
    for (let i = 0; i < ops / 2; i++) {
      const claim = { name: `${prefix}/${i}`, token: randomBytes(16) };
      for (const op of ['acquire', 'release'] as const) {
        const { status } = (await line.ask({ op, ...claim })).response;
        if (status >= 300) throw new Error(`${op} of ${claim.name}: ${status}`);
      }
    }
  } finally {
    await line.close();
  }
}

async function countKeys(endpoints: readonly string[]): Promise<number> {
  const store = openEtcdStore({ name: 'counted', engine: 'etcd', endpoints, weight: 1 });
  let keys = 0;
  await eachEntry(store, 'holdfast/', { keysOnly: true }, () => void keys++).finally(() => store.close());
  return keys;
}
