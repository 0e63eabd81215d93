/** Which gateways would lose track of a slot that moved to a shard. Workers wait for them, and operators are told. */
import type { ShardSettings } from '../../../platform/config/shards.ts';
import { LIMITS } from '../../../platform/limits.ts';
import type { ShardsPlan } from '../shards-plan.ts';
import { mergeProcesses, type RunningProcess } from './running.ts';

/** By the name of a shard: the gateways that have a record there. */
export type GatewaysByShard = ReadonlyMap<string, readonly RunningProcess[]>;

/**
 * A gateway proves that it reaches a shard by recording the plan's version there. An older record may be from before
 * it lost the shard.
 */
export function gatewaysWithout(
  shard: string,
  gateways: GatewaysByShard,
  { version }: Pick<ShardsPlan, 'version'>,
): RunningProcess[] {
  const recorded = new Map(gateways.get(shard)?.map(({ id, plan }) => [id, plan]));
  return mergeProcesses(gateways.values()).filter(({ id }) => (recorded.get(id) ?? -1) < version);
}

/** Returns the shards that carry the quota usage: the first of each place by name. */
export function usageShards(shards: readonly ShardSettings[]): ShardSettings[] {
  const sorted = shards.toSorted((a, b) => (a.name < b.name ? -1 : 1));
  return [...new Set(sorted.map(({ place }) => place?.name))].flatMap((name) =>
    sorted.filter(({ place }) => place?.name === name).slice(0, LIMITS.usageShards),
  );
}
