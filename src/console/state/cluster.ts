/** The live state of the cluster, which the overview and the shards page both show. */
import { type Live, useLive } from './live.ts';
import type { Cluster, ClusterActivity } from './responses.ts';
import { Rejection, request, requestShared } from './service.ts';

const ACTIVITY_PACE = { everyMs: 1_000, calmMs: 4_000 } as const;
const CLUSTER_PACE = { everyMs: 3_000, calmMs: 12_000 } as const;

/** Behind a load balancer, another process than the one that served the page may respond. */
async function readCluster(): Promise<Cluster> {
  const cluster = await request<Cluster>('cluster');
  if (cluster.gateways && cluster.unowned) return cluster;
  throw new Rejection(0, 'server_too_old', 'The server is too old for this console: upgrade it.');
}

export function useCluster(): Live<Cluster> {
  return useLive('cluster', readCluster, CLUSTER_PACE);
}

export function useActivity(): Live<ClusterActivity> {
  return useLive(
    'activity',
    (age) => requestShared<ClusterActivity>('activity?scope=cluster', age),
    ACTIVITY_PACE,
  );
}
