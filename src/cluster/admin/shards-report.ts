/** What operators see of the shards: where the slots are, which would move, and what blocks the moves. */
import type { ShardSettings } from '../../platform/config/shards.ts';
import type { Routing } from '../routing/routing.ts';
import { isSharedShard } from '../../storage/engines.ts';
import { TargetShards, type WeightedShard } from '../../storage/slots/target-shards.ts';
import type { SlotLoad } from '../../storage/slots/load-survey.ts';
import { isServedIn } from '../../storage/slots/places.ts';
import { type GatewaysByShard, gatewaysWithout } from '../../storage/slots/processes/gateway-reach.ts';
import { weightedShards, type ShardsPlan, weightIn } from '../../storage/slots/shards-plan.ts';
import type { ShardList } from './shard-list.ts';

/** Slots that would move from one shard to another, and what they hold. */
export interface PlannedMoves {
  readonly from: string;
  readonly to: string;
  slots: number;
  locks: number;
  bytes: number;
}

/** The name of each slot's shard, or undefined if no worker has reported the slot. */
export type SlotShards = ReadonlyMap<number, string | undefined>;

export function slotShardsOf({ names }: ShardList, routing: Routing): SlotShards {
  const slotShards = new Map<number, string | undefined>();
  for (let slot = 0; slot < routing.slots; slot++)
    if (routing.hasSlot(slot)) slotShards.set(slot, names[routing.shardOf(slot)]);
  return slotShards;
}

export function countOf(slotShards: SlotShards, shard: string | undefined): number {
  let count = 0;
  for (const itsShard of slotShards.values()) if (itsShard === shard) count++;
  return count;
}

/** Compares where slots are with where they should be. */
export function plannedMoves(
  slotShards: SlotShards,
  shards: readonly WeightedShard[],
  loads: ReadonlyMap<number, SlotLoad> = new Map(),
): PlannedMoves[] {
  const plan = new TargetShards();
  plan.update({ shards, movesPerSecond: 1 }, 0);
  const moves = new Map<string, PlannedMoves>();
  for (const [slot, from] of slotShards) {
    const to = plan.shardFor(slot);
    if (from === undefined || from === to) continue;
    const key = `${from} ${to}`;
    const all = moves.get(key) ?? { from, to, slots: 0, locks: 0, bytes: 0 };
    moves.set(key, all);
    const load = loads.get(slot);
    all.slots++;
    all.locks += load?.held ?? 0;
    all.bytes += load?.bytes ?? 0;
  }
  return [...moves.values()].sort((a, b) => (a.from + a.to < b.from + b.to ? -1 : 1));
}

/** Counts the slots that are not yet in their target shard. */
export function slotsToMoveOf({ names, plan }: ShardList, routing: Routing, slotShards: SlotShards): number {
  if (plan.version === 0) return 0;
  const targets = new TargetShards();
  targets.update({ shards: weightedShards(plan.shards, plan.places), movesPerSecond: 1 }, 0);
  let count = 0;
  for (const [slot, shard] of slotShards) {
    const target = targets.shardFor(slot);
    // While another process moves a slot, this one briefly sees it in no shard. It also sees none in a shard that has
    // been down since its start.
    const mayBeThere = shard === undefined && routing.map.isShardDown[names.indexOf(target)] === true;
    if (shard !== target && !mayBeThere) count++;
  }
  return count;
}

/** Counts the slots that the last change of weights assigned to another shard. */
export function slotsChangedBy({ shards, places, before }: ShardsPlan, slotShards: SlotShards): number {
  const [old, current] = [new TargetShards(), new TargetShards()];
  const oldShards = shards.map((shard) => ({ ...shard, weight: weightIn(before, shard.name) }));
  // A place that was added after that change had no weights, and its slots have not moved.
  const hadWeights = new Set(oldShards.filter(({ weight }) => weight > 0).map(({ place }) => place?.name));
  const known = oldShards.map((shard, i) => (hadWeights.has(shard.place?.name) ? shard : shards[i]));
  old.update({ shards: weightedShards(known, places), movesPerSecond: 1 }, 0);
  current.update({ shards: weightedShards(shards, places), movesPerSecond: 1 }, 0);
  return [...slotShards.keys()].filter((slot) => old.shardFor(slot) !== current.shardFor(slot)).length;
}

/** Returns the reasons why slots can't move at the moment, one sentence each. */
export function obstacles(
  shards: readonly ShardSettings[],
  { names, plan }: ShardList,
  routing: Routing,
  gateways: GatewaysByShard,
): string[] {
  const reached = new Map<string, { address: string; region: string | undefined; shards: Set<string> }>();
  const found = new Set<string>();
  for (const term of routing.map.living()) {
    const { shard, info } = term;
    if (info.state === 'leaving') continue;
    const process = reached.get(info.process) ?? {
      address: info.address,
      region: info.region,
      shards: new Set(),
    };
    if (!(routing.map.isOwn(term) && routing.map.isShardDown[shard])) process.shards.add(names[shard]);
    reached.set(info.process, process);
  }
  for (const { address, region, shards: own } of reached.values())
    for (const shard of shards) {
      const { name } = shard;
      if (own.has(name) || !isServedIn(shard, region)) continue;
      const why = isSharedShard(shard) ? '' : ", which is in another process's data folder";
      found.add(`process ${address} can't reach shard ${name}${why}`);
    }
  // Any record counts here, because a healthy gateway needs up to two seconds to record a new plan.
  for (const { name } of shards)
    for (const { address } of gatewaysWithout(name, gateways, { ...plan, version: 0 }))
      found.add(`gateway ${address} can't reach shard ${name}`);
  return [...found].sort();
}
