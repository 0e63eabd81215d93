/** What the state machine in membership.ts is told about the cluster. */
import type { PeerContact } from '../peers/peers.ts';
import type { Report } from '../peers/health-report.ts';

/** The name of a place; undefined in a cluster without places. */
export type Place = string | undefined;

/** A process as the shards record it. Gateways have no terms, so they are nobody's peers. */
export interface Member {
  readonly id: string;
  readonly address: string;
  readonly region?: string | undefined;
  readonly failureTimeoutMs?: number | undefined;
  /** The places in which it has a term, and those in which it accepts slots. */
  readonly places: ReadonlySet<Place>;
  readonly servingIn: ReadonlySet<Place>;
  /** False if only shards that can't be read list its terms, so that it may have ended long ago. */
  readonly isCurrent: boolean;
  readonly isLeaving: boolean;
  readonly ownsSlots: boolean;
}

export interface PeerSample {
  readonly member: Member;
  /** The link that this process has opened. */
  readonly link: PeerContact;
  /** When the last frame arrived on the link that the peer has opened; -Infinity without that link. */
  readonly inboundAt: number;
  /** The last report on each of the two links, if there was one. */
  readonly reports: readonly Report[];
}

export interface ShardSample {
  readonly name: string;
  readonly place: Place;
  /** By worker: whether a response of the shard is overdue. */
  readonly overdue: readonly boolean[];
  /** Whether the shard is being probed, and has responded promptly to the last probe. */
  readonly isPrompt: boolean;
}

/** How well this process knows who owns the slots. */
export interface ViewSample {
  /** A shard that has slots, but can't be read. */
  readonly lostShard: string | undefined;
  /** Whether slots have no known owner, and whether a failover or a move could explain that. */
  readonly unowned: 'none' | 'transient' | 'lasting';
}

export interface Sample {
  readonly now: number;
  /** The time since the last sample without stalls of this process, and its longest recent stall. */
  readonly ranMs: number;
  readonly lagMs: number;
  readonly self: Member;
  /** Whether startup has ended. */
  readonly hasStarted: boolean;
  /** All other processes that have a term. */
  readonly peers: readonly PeerSample[];
  /** The shared shards that have or may have slots, and that only this process's region serves. */
  readonly shards: readonly ShardSample[];
  readonly view: ViewSample;
  /** Whether a process without terms has a live link to this one. */
  readonly hasGateways: boolean;
  /** Whether slots are changing owners although no process has yielded. */
  readonly areSlotsMoving?: boolean;
}
