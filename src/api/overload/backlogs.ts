/**
 * The signal of admission: how many ops each destination has not decided yet. A destination is a worker of this
 * process, or another process. Its *fill* is its backlog as a share of the bound, so 1 means full.
 *
 * Time in a commit doesn't count, and neither do ops for a shard that is down or a slot without an owner: holding
 * frames back for those would delay the other shards. Only an outage of all destinations does that.
 */
import type { LinkBacklog } from '../../cluster/peers/backlog.ts';
import { NOBODY } from '../../cluster/routing/local-ownership.ts';
import type { OwnerMap } from '../../cluster/routing/owner-map.ts';
import { LIMITS } from '../../platform/limits.ts';
import type { SlotOwner } from '../../worker/channel/ports.ts';

export interface BacklogSources {
  readonly workers: Pick<SlotOwner, 'progressOf'> | undefined;
  /** By worker: the ops that it has been given. */
  readonly added: ArrayLike<number>;
  readonly peers: { readonly backlogs: ReadonlyMap<string, Pick<LinkBacklog, 'fill' | 'isStalled'>> };
  readonly routing: { readonly map: Pick<OwnerMap, 'remote'>; workerOf(slot: number): number };
  readonly connections: { readonly open: number };
}

export class Backlogs {
  private readonly sources: BacklogSources;

  constructor(sources: BacklogSources) {
    this.sources = sources;
  }

  /** The highest fill of this process's workers. */
  get ownFill(): number {
    let fill = 0;
    for (let i = 0; i < this.sources.added.length; i++) fill = Math.max(fill, this.fillOf(i));
    return fill;
  }

  /** Whether no worker of this process can decide ops. */
  get isStalled(): boolean {
    for (let i = 0; i < this.sources.added.length; i++) if (this.isWorking(i)) return false;
    return true;
  }

  get isOutage(): boolean {
    return this.isStalled && [...this.sources.peers.backlogs.values()].every((link) => link.isStalled);
  }

  fillAt(slot: number): number {
    const { routing, peers } = this.sources;
    const worker = routing.workerOf(slot);
    if (worker !== NOBODY) return this.fillOf(worker);
    return peers.backlogs.get(routing.map.remote(slot)?.process ?? '')?.fill ?? 0;
  }

  /** The share of the working destinations that have reached this fill. In an outage, all open ops count. */
  shareFilledTo(fill: number): number {
    const { added, peers, connections } = this.sources;
    let working = 0;
    let filled = 0;
    for (let i = 0; i < added.length; i++) {
      if (!this.isWorking(i)) continue;
      working++;
      if (this.fillOf(i) >= fill) filled++;
    }
    for (const link of peers.backlogs.values()) {
      if (link.isStalled) continue;
      working++;
      if (link.fill >= fill) filled++;
    }
    return working > 0 ? filled / working : Number(connections.open >= fill * LIMITS.backlogOpsMax);
  }

  private fillOf(worker: number): number {
    const { added, workers } = this.sources;
    return (added[worker] - (workers?.progressOf(worker)?.taken ?? 0)) / LIMITS.backlogOpsMax;
  }

  private isWorking(worker: number): boolean {
    return this.sources.workers?.progressOf(worker)?.isWorking === true;
  }
}
