/**
 * The signal of admission: how many ops each destination has not decided yet. A destination is a worker of this
 * process, or another process. Its *fill* is its backlog as a share of the bound, so 1 means full.
 *
 * Time in a commit doesn't count, and neither do ops for a shard that is down or a slot without an owner: holding
 * frames back for those would delay the other shards. But while all destinations stall, and until they have recovered
 * from an outage, every open op counts. If the terms end, each such op must be failed or routed again, and that work
 * would compete with the takeovers for the CPU.
 */
import type { LinkBacklog } from '../../../cluster/peers/backlog.ts';
import { NOBODY } from '../../../cluster/routing/local-ownership.ts';
import type { OwnerMap } from '../../../cluster/routing/owner-map.ts';
import type { Routing } from '../../../cluster/routing/routing.ts';
import { LIMITS } from '../../../platform/limits.ts';
import { WorkState } from '../../../worker/channel/work-state.ts';
import type { SlotOwner } from '../../../worker/channel/ports.ts';

export interface BacklogSources {
  readonly workers: Pick<SlotOwner, 'progressOf'> | undefined;
  /** By worker: the ops that it has been given. */
  readonly added: ArrayLike<number>;
  /** By worker: their recent average size. */
  readonly opBytes: ArrayLike<number>;
  readonly peers: { readonly backlogs: ReadonlyMap<string, Pick<LinkBacklog, 'fill' | 'state'>> };
  readonly routing: Pick<Routing, 'workerOf' | 'lacksOwner'> & { readonly map: Pick<OwnerMap, 'remote'> };
  readonly connections: { readonly open: number };
}

/** A shard may stay down, so the others are served in full again after this time. */
const RECOVERY_MS_MAX = 3_000;

export class Backlogs {
  /** The last sweep at which all destinations were down. */
  private outageAt = -Infinity;
  private readonly sources: BacklogSources;
  private isAfterOutage = false;
  /** After an outage, some slots had no owner at the last sweep. */
  private lacksOwner = false;

  constructor(sources: BacklogSources) {
    this.sources = sources;
  }

  /** The highest fill of this process's workers. */
  get ownFill(): number {
    let fill = 0;
    for (let i = 0; i < this.sources.added.length; i++) fill = Math.max(fill, this.fillOf(i));
    return fill;
  }

  get ownState(): number {
    let state: number = WorkState.down;
    for (let i = 0; i < this.sources.added.length; i++) state = Math.max(state, this.stateOf(i));
    return state;
  }

  sweep(now: number): { readonly isOutage: boolean; readonly areAllWorking: boolean } {
    const states = this.states();
    if (states.every((state) => state === WorkState.down)) this.outageAt = now;
    this.isAfterOutage = now - this.outageAt < RECOVERY_MS_MAX;
    this.lacksOwner = this.isAfterOutage && this.sources.routing.lacksOwner();
    return {
      isOutage: this.outageAt === now,
      areAllWorking: states.every((one) => one === WorkState.working),
    };
  }

  fillAt(slot: number): number {
    const { routing, peers } = this.sources;
    const worker = routing.workerOf(slot);
    if (worker !== NOBODY) return this.fillOf(worker);
    return peers.backlogs.get(routing.map.remote(slot)?.process ?? '')?.fill ?? 0;
  }

  /** The share of the destinations that have reached this fill, among those that are not down. */
  shareFilledTo(fill: number): number {
    const { added, peers, connections } = this.sources;
    let up = 0;
    let filled = 0;
    let best: number = WorkState.down;
    for (let i = 0; i < added.length; i++) {
      const state = this.stateOf(i);
      if (state === WorkState.down) continue;
      best = Math.max(best, state);
      up++;
      if (this.fillOf(i) >= fill) filled++;
    }
    for (const link of peers.backlogs.values()) {
      if (link.state === WorkState.down) continue;
      best = Math.max(best, link.state);
      up++;
      if (link.fill >= fill) filled++;
    }
    const isRecovering = this.isAfterOutage && (this.lacksOwner || up < added.length + peers.backlogs.size);
    // Ops for a shard that stays down must not hold up a light caller's renewals on the shards that are back.
    const countsOpen = best !== WorkState.working || (isRecovering && fill < LIMITS.upkeepHeadroom);
    if (countsOpen && connections.open >= fill * LIMITS.stalledOpsMax) return 1;
    return up > 0 ? filled / up : 0;
  }

  /** The state of each process. */
  private states(): number[] {
    const { added, peers } = this.sources;
    const others = Array.from(peers.backlogs.values(), ({ state }) => state);
    return added.length > 0 ? [this.ownState, ...others] : others;
  }

  private fillOf(worker: number): number {
    const { added, opBytes, workers } = this.sources;
    const ops = added[worker] - (workers?.progressOf(worker)?.taken ?? 0);
    return Math.max(ops / LIMITS.backlogOpsMax, (ops * opBytes[worker]) / LIMITS.backlogBytesMax);
  }

  private stateOf(worker: number): number {
    return this.sources.workers?.progressOf(worker)?.state ?? WorkState.down;
  }
}
