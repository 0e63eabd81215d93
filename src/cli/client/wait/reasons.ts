/** Tells from a server's reports why its cluster has not settled. */
import type { Cluster, ClusterActivity, ShardsStatus } from '../../../protocol/responses.ts';

/** The responses of `/v1/cluster`, `/v1/activity` and `/v1/shards`. */
export interface Reports {
  readonly cluster: Cluster;
  readonly activity: ClusterActivity;
  readonly moves: ShardsStatus;
}

const slotsOf = (all: readonly { readonly slots: number }[]): number =>
  all.reduce((sum, { slots }) => sum + slots, 0);

/** Each reason continues the words "waiting for". */
export function reasonsToWait({ cluster, activity, moves }: Reports, needsCopies: boolean): string[] {
  const owners = cluster.shards.flatMap((shard) => shard.owners);
  const { takeovers, handovers, copies, states } = cluster.pending;
  const reasons = cluster.shards.flatMap(({ name, state }) =>
    state === 'up' ? [] : `shard ${name}, which is ${state}`,
  );
  if (takeovers > 0) reasons.push(`${takeovers} slots to get an owner`);
  if (handovers > 0) reasons.push(`${handovers} slots to be handed over`);
  if (moves.slotsToMove > 0 && !moves.paused)
    reasons.push(`${moves.slotsToMove} slots to move between shards`);
  for (const { id, address, link = 'up' } of cluster.processes) {
    const own = owners.filter(({ process }) => process === id);
    const { slots: served = Infinity, standby } =
      activity.processes.find(({ process }) => process === id) ?? {};
    const state = states[id] ?? own.find((owner) => owner.state !== 'serving')?.state;
    if (state !== undefined)
      reasons.push(`${address} to ${state === 'leaving' ? 'stop' : 'accept slots again'}`);
    else if (link !== 'up' || activity.missing.includes(id)) reasons.push(`${address} to respond`);
    else if (served < slotsOf(own)) reasons.push(`${address} to load ${slotsOf(own) - served} slots`);
    else if (needsCopies && copies[id] > 0 && standby !== 'off')
      reasons.push(`${address} to complete its standby copies of ${copies[id]} slots`);
  }
  // The responding process lists its own slots only once it has loaded them.
  const unserved = slotsOf(moves.shards) - slotsOf(owners) - takeovers;
  if (unserved > 0) reasons.push(`${unserved} slots to be served`);
  return reasons;
}
