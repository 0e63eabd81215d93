/** Reads which cluster a shard belongs to, and which shards that cluster has. */
import type { ShardSettings } from '../../platform/config/shards.ts';
import type { ShardStore } from '../store.ts';
import { CLUSTER_KEY, type ClusterRecord, decodeClusterRecord, PLAN_KEY } from './records.ts';
import type { Candidate } from './rendezvous.ts';
import { decodePlan, firstShards, isPredecessor, type ShardsPlan } from './shards-plan.ts';

/** What a shard says about its cluster. */
export interface Membership {
  /** Undefined if the shard is empty. */
  readonly cluster: ClusterRecord | undefined;
  readonly plan: ShardsPlan | undefined;
}

/** Only reads. @throws ShardError */
export async function readMembership(store: Pick<ShardStore, 'get'>): Promise<Membership> {
  const [cluster, plan] = await Promise.all([store.get(CLUSTER_KEY), store.get(PLAN_KEY)]);
  return { cluster: cluster && decodeClusterRecord(cluster.value), plan: plan && decodePlan(plan.value) };
}

export function newestPlan(found: readonly Pick<Membership, 'plan'>[]): ShardsPlan | undefined {
  return found.flatMap(({ plan }) => plan ?? []).sort((a, b) => b.version - a.version)[0];
}

/** Returns a problem for each shard of a file that leads to a removed shard of the same name. */
export function predecessorProblems(
  found: readonly (Membership & { readonly shard: ShardSettings })[],
): string[] {
  const newest = newestPlan(found);
  return found.flatMap(({ shard, plan }) =>
    newest && isPredecessor(shard, plan, newest) ? describePredecessor(shard.name) : [],
  );
}

export function describePredecessor(name: string): string {
  return `the shards file describes an earlier shard ${name}, which was removed and replaced: use the file that was applied last`;
}

/** Returns the names of the shards that may have slots. */
export function memberNames(found: readonly Membership[]): string[] {
  const first = found.flatMap(({ cluster }) => (cluster?.born ? firstShards(cluster) : []));
  const members = newestPlan(found)?.shards ?? first.filter(({ weight }) => weight > 0);
  return [...new Set(members.map(({ name }) => name))];
}

/** Returns the shards that may have slots in the place of `cluster`, which may be newer than the plan. */
export function placeShards(
  { place, places, birth }: ClusterRecord,
  plan: ShardsPlan | undefined,
): Candidate[] {
  const placeOf = (shard: ShardSettings): string | undefined => shard.place?.name ?? places?.[0].name;
  const planned = plan?.shards.filter((shard) => placeOf(shard) === place) ?? [];
  return planned.length > 0 ? planned : birth.filter(({ weight }) => weight > 0);
}

/** Returns the names of the `placeShards`. */
export function placeMembers(cluster: ClusterRecord, plan: ShardsPlan | undefined): string[] {
  return placeShards(cluster, plan).map(({ name }) => name);
}
