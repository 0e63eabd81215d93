/**
 * Counts the slots served by each worker of this process and by each term of other processes. Local
 * counts come from the workers' announcements, remote counts from the records in the shards.
 */
import type { TermInfo } from '../../worker/channel/messages.ts';
import { type LocalOwnership, NOBODY } from './local-ownership.ts';
import type { OwnerMap } from './owner-map.ts';

export interface OwnerShare {
  /** Index of the shard. */
  readonly shard: number;
  /** Number of the worker within its own process. */
  readonly worker: number;
  /** Undefined for a worker of this process whose term is not in the map yet. */
  readonly term: TermInfo | undefined;
  /** Whether the worker belongs to this process. */
  readonly here: boolean;
  slots: number;
  /** The first of these slots. */
  readonly first: number;
}

/** Counts the slots from `from` on. */
export function sharesOf(
  slots: number,
  localOwnership: LocalOwnership,
  owners: OwnerMap,
  from: number,
): OwnerShare[] {
  const shares = new Map<string, OwnerShare>();
  for (let slot = from; slot < slots; slot++) {
    const worker = localOwnership.workerOf[slot];
    const here = worker !== NOBODY;
    const remote = here ? undefined : owners.remote(slot);
    if (!here && remote === undefined) continue;
    const shard = here ? localOwnership.shardOf[slot] : owners.at(slot)!.shard;
    const id = here ? `${shard} ${worker}` : remote!.id;
    const share = shares.get(id);
    if (share !== undefined) share.slots++;
    else {
      const term = here ? owners.own(localOwnership.servingTerm(slot) ?? '')?.info : remote;
      shares.set(id, { shard, worker: here ? worker : remote!.worker, term, here, slots: 1, first: slot });
    }
  }
  return [...shares.values()].sort((a, b) => a.shard - b.shard);
}
