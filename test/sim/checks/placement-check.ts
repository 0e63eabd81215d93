/**
 * Checks the slots after a long enough quiet period: each slot must be served by its planned owner, and no
 * handover may be unfinished.
 */
import { Buffer } from 'node:buffer';
import { candidates } from '../../../src/storage/slots/placement/candidates.ts';
import { placeShards } from '../../../src/storage/slots/membership.ts';
import { TargetOwners } from '../../../src/storage/slots/placement/placement.ts';
import {
  CLUSTER_KEY,
  decodeClusterRecord,
  decodeTermRecord,
  PLAN_KEY,
  termKey,
} from '../../../src/storage/slots/records.ts';
import { decodePlan } from '../../../src/storage/slots/shards-plan.ts';
import type { Cluster } from '../cluster.ts';
import type { ModelStore } from '../world/model-store.ts';

interface SlotText {
  readonly owner: string | null;
  readonly next: string | null;
}

/** Reports every slot that is not with its planned owner, and everything that is unfinished. */
export function checkAtRest(cluster: Cluster): void {
  for (const store of cluster.allStores) checkOwners(store, cluster);
  checkServed(cluster);
  // A client may have just sent a request.
  if (cluster.processes.some(({ front }) => front.withoutResponse.length > 0)) return;
  for (const { id, front } of cluster.processes) {
    const { open } = front.core.connections;
    if (open !== 0) cluster.violate('answered', `${id}: ${open} requests are open and nobody sent one`);
    if (front.core.coordinators.waits.size !== 0)
      cluster.violate(
        'answered',
        `${id}: ${front.core.coordinators.waits.size} waits remain but no client is waiting`,
      );
    if (front.underWay !== 0) cluster.violate('answered', `${id}: ${front.underWay} forwards are under way`);
  }
}

/** A record that names an owner is not enough: a worker must serve the slot, and every front must know it. */
function checkServed(cluster: Cluster): void {
  const shards = cluster.processes.flatMap(({ workers }) => workers.flatMap(({ worker }) => worker.shards));
  for (const slot of cluster.slots) {
    const { length } = shards.filter(({ ownedSlots }) => ownedSlots.has(slot));
    if (length !== 1) cluster.violate('liveness', `slot ${slot} is served by ${length} workers`);
  }
  for (const { id, front } of cluster.processes) {
    if (front.core.routing.lacksOwner()) cluster.violate('liveness', `${id} knows no owner for some slots`);
    for (const { info } of front.core.routing.map.living())
      if (!cluster.stores.some((store) => store.get(termKey(info.id))))
        cluster.violate('liveness', `${id} takes term ${info.id} of ${info.process} for living`);
  }
}

function checkOwners(store: ModelStore, cluster: Cluster): void {
  const { entries } = store.range('holdfast/term/', 'holdfast/term0', Infinity, false);
  const terms = new Map(
    entries.map(({ key, value }) => [key.slice('holdfast/term/'.length), decodeTermRecord(value)]),
  );
  const regions = cluster.options.places?.get(store.name)?.regions;
  const isListed = cluster.listedStores.includes(store);
  if (!isListed && terms.size > 0)
    cluster.violate('liveness', `the removed store ${store.address} has terms`);
  // The leader follows the owners of the slots, so that of an empty shard may be anywhere.
  const hasSlots = read(store, 'holdfast/slot/').length > 0;
  if (hasSlots && regions !== undefined && store.leaderRegion !== regions[0])
    cluster.violate('liveness', `the leader of ${store.name} stays in ${store.leaderRegion}`);
  const [record, plan] = [store.get(CLUSTER_KEY), store.get(PLAN_KEY)];
  const shards = record ? placeShards(decodeClusterRecord(record.value), plan && decodePlan(plan.value)) : [];
  const placement = new TargetOwners(terms, candidates(terms, regions), shards);
  if ([...terms.values()].some(({ state }) => state !== 'serving'))
    cluster.violate('liveness', `${store.name}: not all terms serve`);
  for (const [id, { pending }] of read<{ readonly pending: boolean }>(store, 'holdfast/slot-moved/'))
    if (pending) cluster.violate('liveness', `the move of slot ${id} from ${store.name} was not finished`);
  for (const [id, { owner, next }] of read<SlotText>(store, 'holdfast/slot/')) {
    const home = cluster.homeOf(Number(id));
    if (home !== store.name) cluster.violate('liveness', `slot ${id} is in ${store.name}, not in ${home}`);
    const planned = placement.ownerOf(Number(id));
    if (owner === planned) continue;
    const text = `slot ${id} of ${store.name} should be ${planned}'s, and is ${owner ?? 'nobody'}'s`;
    cluster.violate('liveness', next === null ? text : `${text}, for ${next}`);
  }
}

function read<T>(store: ModelStore, prefix: string): [string, T][] {
  const { entries } = store.range(prefix, `${prefix.slice(0, -1)}0`, Infinity, false);
  return entries.map(({ key, value }) => [
    key.slice(prefix.length),
    JSON.parse(Buffer.from(value).toString()) as T,
  ]);
}
