/** What operators see of the shards: where the slots are, which would move, and what blocks the moves. */
import type { ShardSettings } from '../../platform/config/shards.ts';
import type { Routing } from '../routing/routing.ts';
import { isSharedShard } from '../../storage/engines.ts';
import { HomePlan, type HomeShard } from '../../storage/slots/home-plan.ts';
import type { SlotLoad } from '../../storage/slots/load-survey.ts';
import { isServedIn } from '../../storage/slots/places.ts';
import { type GatewaysByShard, gatewaysWithout } from '../../storage/slots/processes/gateway-reach.ts';
import { homeShards, type ShardsPlan, weightIn } from '../../storage/slots/shards-plan.ts';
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
export type Homes = ReadonlyMap<number, string | undefined>;

export function homesOf({ names }: ShardList, routing: Routing): Homes {
  const homes = new Map<number, string | undefined>();
  for (let slot = 0; slot < routing.slots; slot++)
    if (routing.hasSlot(slot)) homes.set(slot, names[routing.shardOf(slot)]);
  return homes;
}

export function countOf(homes: Homes, shard: string | undefined): number {
  let count = 0;
  for (const home of homes.values()) if (home === shard) count++;
  return count;
}

/** Compares where slots are with where they should be. */
export function plannedMoves(
  homes: Homes,
  shards: readonly HomeShard[],
  loads: ReadonlyMap<number, SlotLoad> = new Map(),
): PlannedMoves[] {
  const plan = new HomePlan();
  plan.update({ shards, movesPerSecond: 1 }, 0);
  const moves = new Map<string, PlannedMoves>();
  for (const [slot, from] of homes) {
    const to = plan.homeOf(slot);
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

/** Counts the slots that the last change of weights assigned to another shard. */
export function slotsChangedBy({ shards, places, before }: ShardsPlan, homes: Homes): number {
  const [old, current] = [new HomePlan(), new HomePlan()];
  const oldShards = shards.map((shard) => ({ ...shard, weight: weightIn(before, shard.name) }));
  // A place that was added after that change had no weights, and its slots have not moved.
  const hadWeights = new Set(oldShards.filter(({ weight }) => weight > 0).map(({ place }) => place?.name));
  const known = oldShards.map((shard, i) => (hadWeights.has(shard.place?.name) ? shard : shards[i]));
  old.update({ shards: homeShards(known, places), movesPerSecond: 1 }, 0);
  current.update({ shards: homeShards(shards, places), movesPerSecond: 1 }, 0);
  return [...homes.keys()].filter((slot) => old.homeOf(slot) !== current.homeOf(slot)).length;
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
    if (info.supportsMoves !== true)
      found.add(`process ${info.address} has version ${info.version}, which can't move slots between shards`);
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
