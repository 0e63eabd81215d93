/** What the owners still have to do after a start, a stop or a failure: the field `pending` of `/v1/cluster`. */
import type { OwnerMap } from '../../cluster/routing/owner-map.ts';
import type { Routing } from '../../cluster/routing/routing.ts';
import type { ShardSettings } from '../../platform/config/shards.ts';
import type { Pending } from '../../protocol/responses.ts';
import { candidates } from '../../storage/slots/placement/candidates.ts';
import { TargetOwners } from '../../storage/slots/placement/placement.ts';
import { Successors } from '../../storage/slots/placement/successors.ts';
import type { TermRecord } from '../../storage/slots/records.ts';
import { type ShardsPlan, weightIn, weightsInEffect } from '../../storage/slots/shards-plan.ts';

/** The rules that the workers of one shard follow. */
interface Rules {
  readonly owners: TargetOwners;
  readonly successors: Successors;
}

export class PendingWork {
  private readonly routing: Pick<Routing, 'map' | 'slots' | 'hasSlot'>;
  private readonly shards: readonly ShardSettings[];
  private readonly plan: () => ShardsPlan | undefined;
  /** By shard. They remember their results, which would cost each request milliseconds on the main thread. */
  private rules: Rules[] = [];
  private rulesFor = '';

  /** @param shards a removed shard has the weight 0 */
  constructor(routing: PendingWork['routing'], shards: readonly ShardSettings[], plan: PendingWork['plan']) {
    this.plan = plan;
    this.routing = routing;
    this.shards = shards;
  }

  report(): Pending {
    const { routing } = this;
    const { map } = routing;
    const rules = this.currentRules();
    const pending: Pending = { takeovers: 0, handovers: 0, copies: {}, states: {} };
    for (let slot = 0; slot < routing.slots; slot++) {
      if (!routing.hasSlot(slot)) continue;
      const term = map.at(slot);
      if (term?.info === undefined) pending.takeovers++;
      else if (rules[term.shard].owners.ownerOf(slot) !== term.id) pending.handovers++;
    }
    for (const { id, shard, slots, info } of map.living()) {
      if (info.state !== 'serving') pending.states[info.process] = info.state;
      if (slots === 0) continue;
      const successor = map.alive(rules[shard].successors.standbyOf(id) ?? '')?.process;
      if (successor !== undefined && successor !== info.standby)
        pending.copies[successor] = (pending.copies[successor] ?? 0) + slots;
    }
    return pending;
  }

  /** The workers ignore the weights of a shards file until it is applied. */
  private shardsInEffect(): readonly ShardSettings[] {
    const plan = this.plan();
    if (plan?.version !== 0) return this.shards;
    const weights = weightsInEffect(plan);
    return this.shards.map((shard) => ({ ...shard, weight: weightIn(weights, shard.name) }));
  }

  private currentRules(): readonly Rules[] {
    const { routing } = this;
    const shards = this.shardsInEffect();
    const states = Array.from(routing.map.living(), ({ id, info }) => id + info.state);
    const inputs = JSON.stringify([states, shards.map(({ name, weight }) => [name, weight])]);
    if (inputs === this.rulesFor) return this.rules;
    this.rulesFor = inputs;
    return (this.rules = recordsByShard(routing.map, shards.length).map((living, i) => {
      const { place } = shards[i];
      const ofPlace = shards.filter((shard) => shard.weight > 0 && shard.place?.name === place?.name);
      return {
        owners: new TargetOwners(living, candidates(living, place?.regions), ofPlace),
        successors: new Successors(living, place?.regions),
      };
    }));
  }
}

function recordsByShard(map: OwnerMap, shards: number): Map<string, TermRecord>[] {
  const records = Array.from({ length: shards }, () => new Map<string, TermRecord>());
  for (const { id, shard, info } of map.living()) {
    const { tls: _, worker: lane, born = 0, ...fields } = info;
    records[shard].set(id, { ...fields, lane, born, seq: 0 });
  }
  return records;
}
