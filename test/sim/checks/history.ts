/**
 * Records what the clients of a run did and saw. The checker knows only this and the
 * writes of the stores. Times are true times in ms.
 */
import type { ErrorCode } from '../../../src/platform/errors.ts';

/** Requests for locks with this prefix are not recorded, only their claims (actors/side-load.ts). */
export const SIDE_PREFIX = 'side/';
/** A lock with too many concurrent requests to search for their order. */
export const HERD = 'herd';

export type OpName = 'acquire' | 'renew' | 'downgrade' | 'release' | 'get' | 'verify' | 'force';
/** Requests about a session itself. */
export type SessionOpName = 'open' | 'keepalive' | 'end';
export type ModeName = 'exclusive' | 'shared' | 'semaphore';

/** A claim as responses to other clients show it: its owner label and fencing token. */
export interface Shown {
  readonly owner: string;
  readonly fencingToken: number;
}

/** The parts of a response that the checks need. */
export interface Seen {
  readonly status: number;
  readonly code: ErrorCode | '';
  /** Acquire and renew: the token of the claim. Verify: the token of the current claim, 0 = not shown. */
  readonly fencingToken: number;
  /** Verify: whether the claim is current. Get: whether the lock is held. */
  readonly yes: boolean;
  /** The holders that the response showed. A get shows all, a rejection only the oldest. */
  readonly holders: readonly Shown[];
  /** Force: how many claims it ended. */
  readonly released: number;
  readonly detail?: string;
}

/** The options of an acquire. */
export interface Target {
  readonly mode: ModeName;
  /** For a semaphore, else 0. */
  readonly limit: number;
  /** 1, unless a semaphore's claim takes more. */
  readonly permits: number;
  /** 0: do not wait. */
  readonly waitMs: number;
  readonly lockDelayMs: number;
  /** The id of the claim's session; '' for none. */
  readonly session: string;
}

export const PLAIN: Target = {
  mode: 'exclusive',
  limit: 0,
  permits: 1,
  waitMs: 0,
  lockDelayMs: 0,
  session: '',
};

export interface OpRecord {
  readonly id: number;
  readonly client: string;
  readonly name: string;
  readonly op: OpName;
  /** The lock token; '' if the request has none (get, verify by fencing token). */
  readonly token: string;
  /** For a verify by fencing token and the forced release of one claim, else 0. */
  readonly fencingToken: number;
  /** For an acquire, else PLAIN. */
  readonly target: Target;
  readonly sentAt: number;
  /** How long the client waits for the response. */
  readonly patienceMs: number;
  /** Infinity: there was no response, or it said that the outcome is unknown. */
  endedAt: number;
  seen: Seen | undefined;
  /** The previous op of this client on the same lock and connection, 0 = none. That op takes effect first. */
  readonly after: number;
  /** The connection that the request used, 0 = the request was lost. */
  readonly wire: number;
  /** Number of extra copies that the network may deliver. */
  copies: number;
  /** When a response was lost, came too late, or said that the outcome is unknown. Infinity: never. */
  unheardAt: number;
  /**
   * For a wait: when the client was first told that it is in the queue, and when it
   * sent a cancellation that the network did not lose. Infinity: never.
   */
  queuedAt: number;
  cancelledAt: number;
}

/** A request about a session. These are recorded separately from requests about locks. */
export interface SessionRecord {
  readonly client: string;
  readonly session: string;
  readonly op: SessionOpName;
  readonly sentAt: number;
  readonly patienceMs: number;
  endedAt: number;
  status: number;
  code: ErrorCode | '';
  /** Until when the response promised the session; 0 if it didn't. */
  promisedUntil: number;
}

/** Everything known about one token: a claim that its client tried to get. */
export interface Claim {
  readonly token: string;
  /** The owner label of the claim. It is unique, so responses to other clients identify the claim. */
  readonly owner: string;
  readonly name: string;
  readonly client: string;
  /** The mode in which it was acquired. */
  readonly mode: ModeName;
  readonly limit: number;
  readonly permits: number;
  readonly session: string;
  /** The server created the token for a wait, so the client knows it only from the response. */
  readonly isMade: boolean;
  readonly firstSentAt: number;
  /** The fencing token, once a response contained it. */
  fencingToken: number;
  /** Until when the server must keep the claim if nobody releases it. 0 until a response promised a time. */
  promisedUntil: number;
  /** Like `promisedUntil`, but assumes that requests without a response took effect. */
  ownedUntilAtLeast: number;
  /**
   * When the first release was sent, or the first forced release that may have ended
   * this claim. Infinity: never.
   */
  releaseSentAt: number;
  /** When the first downgrade was sent. From then on the client relies only on a shared claim. Infinity: never. */
  downgradeSentAt: number;
  /** When the client relied on the claim. */
  beliefs: { from: number; until: number }[];
}

/** An event about a claim, as it reached the connection of a client. */
export interface EventRecord {
  readonly at: number;
  readonly status: number;
  readonly name: string;
  /** As hex; '' for `contended`. */
  readonly token: string;
}

/** All pages of one listing. */
export interface ListingRecord {
  readonly sentAt: number;
  /** Infinity: the last page never came. */
  endedAt: number;
  readonly locks: { readonly name: string; readonly holders: readonly Shown[] }[];
}

export class History {
  readonly events: readonly EventRecord[];
  readonly listings: ListingRecord[] = [];
  readonly ops: OpRecord[] = [];
  readonly sessionOps: SessionRecord[] = [];
  /** Claims that a late copy of an acquire created after a careless release. */
  revived = 0;
  readonly claims = new Map<string, Claim>();
  /** By token: when the client of an aborted acquire, or of an early release, had its release confirmed. */
  readonly abortedAt = new Map<string, number>();
  /** The tokens whose release has had an interim response. */
  readonly releasedEarly = new Set<string>();
  /** Closed connections of clients, and when they closed: by the client, or because the process ended. */
  readonly closedAt: ReadonlyMap<number, number>;
  /** The subset of `closedAt` whose process died. */
  readonly killedAt: ReadonlyMap<number, number>;
  private readonly owners = new Map<string, Claim>();

  constructor(
    closedAt: ReadonlyMap<number, number> = new Map(),
    killedAt: ReadonlyMap<number, number> = new Map(),
    events: readonly EventRecord[] = [],
  ) {
    this.events = events;
    this.closedAt = closedAt;
    this.killedAt = killedAt;
  }

  claimOfOwner(owner: string): Claim | undefined {
    return this.owners.get(owner);
  }

  recordAbort({ token }: Claim, at: number): void {
    if (!this.abortedAt.has(token)) this.abortedAt.set(token, at);
  }

  addClaim(claim: Claim): void {
    this.claims.set(claim.token, claim);
    this.owners.set(claim.owner, claim);
  }
}

export type Rule =
  | 'exclusion'
  | 'fencing'
  | 'linearizability'
  | 'stale token'
  | 'repeat'
  | 'rejected'
  | 'orphan'
  | 'early release'
  | 'queue'
  | 'delay'
  | 'live client'
  | 'freed early'
  | 'freed late'
  | 'one owner'
  | 'one home'
  | 'durability'
  | 'audit trail'
  | 'published'
  | 'events'
  | 'listing'
  | 'quota'
  | 'access'
  | 'firing'
  | 'session'
  | 'answered'
  | 'liveness'
  | 'defect';

export interface Violation {
  readonly rule: Rule;
  readonly text: string;
}
