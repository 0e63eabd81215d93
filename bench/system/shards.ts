/** Changes the shards of a running system. */
import { until } from '../../harness/patience.ts';
import type { RunningSystem } from './system.ts';

const MOVE_POLL = { timeout: 180_000, interval: 250 };

/** Gives each of the cluster's shards its weight, and resolves when all slots have moved. */
export async function applyWeights(
  { cluster, targets: [target] }: RunningSystem,
  weights: readonly number[],
  movesPerSecond?: number,
): Promise<void> {
  const shards = cluster.endpoints.map((endpoints, i) => ({
    name: `s${i}`,
    engine: 'etcd',
    endpoints,
    weight: weights[i],
  }));
  await target.post('/v1/shards/apply', { shards, movesPerSecond });
  await until(async () => JSON.parse(await target.get('/v1/shards?brief=true')).slotsToMove === 0, MOVE_POLL);
}
