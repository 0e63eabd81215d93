/** The live state of the cluster, which the overview and the shards page both show. */
import { type Live, useLive } from './live.ts';
import type { Cluster, ClusterActivity } from '../../protocol/responses.ts';
import { request, requestShared } from './service.ts';

const ACTIVITY_PACE = { everyMs: 1_000, calmMs: 4_000 } as const;
const CLUSTER_PACE = { everyMs: 3_000, calmMs: 12_000 } as const;

export function useCluster(): Live<Cluster> {
  return useLive('cluster', () => request<Cluster>('cluster'), CLUSTER_PACE);
}

export function useActivity(): Live<ClusterActivity> {
  return useLive(
    'activity',
    (age) => requestShared<ClusterActivity>('activity?scope=cluster', age),
    ACTIVITY_PACE,
  );
}
