/** One request to the service. Subclasses receive its result. */
import { INTEGER_OPTIONS, type IntegerOption } from '../acquire-options.ts';
import type { OpResponse } from '../protocol/response.ts';
import type { HoldfastError } from '../errors.ts';
import { processOwner } from './any-socket.ts';
import * as Op from '../protocol/ops.ts';

/**
 * The parameters of a request besides name, token, TTL and wait. Calls with the same
 * parameters share one object. An integer option that was not given is 0.
 */
export interface Params extends Readonly<Record<IntegerOption, number>> {
  /** 0 exclusive, 1 shared, 2 semaphore. */
  readonly mode: number;
  /** Undefined stands for the default owner, which a link adds. */
  readonly owner: string | undefined;
  /** For an acquire: whether it may wait for ever by design, like the follower in an election. */
  readonly standby: boolean;
  /** A serialized JSON object, or empty. */
  readonly metadata: string;
  /** Empty if the claim belongs to no session and has its own TTL. */
  readonly sessionId: string;
  /** For a verify or a forced release; 0 if not given. */
  readonly fencingToken: number;
  /** For a forced release. */
  readonly reason: string;
  /** For an adopt: the handle's lock token, which the call's token replaces. */
  readonly oldToken: string;
  /** For an acquire: the key of its firing or empty, and how long a success is remembered or 0. */
  readonly firing: string;
  readonly keepMs: number;
  /** For the release of a firing's claim. */
  readonly outcome: Outcome;
}

export type Outcome = '' | 'succeeded' | 'failed';

export const PLAIN_PARAMS: Params = {
  ...(Object.fromEntries(INTEGER_OPTIONS.map((name) => [name, 0])) as Record<IntegerOption, number>),
  mode: 0,
  owner: undefined,
  standby: false,
  metadata: '',
  sessionId: '',
  fencingToken: 0,
  reason: '',
  oldToken: '',
  firing: '',
  keepMs: 0,
  outcome: '',
};

let calls = 0;

export class Call {
  /** Later calls have higher numbers. */
  readonly serial = ++calls;
  /** One of client/protocol/ops.ts. */
  readonly op: number;
  /** The name of the lock; empty for sessions. */
  readonly name: string;
  /** The lock token, or the id of the session. */
  token: string;
  /** When the call times out, on the client's clock. An early release and `staysOpen` may give it more time. */
  giveUpAt: number;
  params: Params = PLAIN_PARAMS;
  /** 0 selects the service's default, or the current TTL of the claim. */
  ttlMs = 0;
  /** When an acquire stops waiting, on the client's clock; 0 if it does not wait. */
  waitUntil = 0;
  /** For a release: the service need not remember the token, because no copy of the acquire is left. */
  wasAcquireSentOnce = false;
  /** For a release: its caller may go on before the commit. */
  mayBeEarly = false;
  /** For a renewal that the program did not ask for: it need not keep its order with the program's calls. */
  isAutomatic = false;
  /** For an acquire that its group sends again at its own pace: `rate_limited` and `overloaded` end it. */
  isPaced = false;
  /** For a traced acquire or adopt: its W3C trace context, which only HTTP carries. */
  declare traceparent?: string | undefined;

  // ---- set by the connection
  /** Unique among the open calls. */
  id = 0;
  /** Whether the call waits in the client for its turn, so that not even a new link sends it. */
  isDeferred = false;
  /** See calls/early-releases.ts. It keeps its last value when the call ends. */
  early: 'marked' | 'returned' | undefined;
  /** Time on the client's clock just before the request was last sent. */
  sentAt = 0;
  firstSentAt = 0;
  /** How often the request was sent. If more than once, an earlier copy may have taken effect. */
  sends = 0;
  /** How long the last copy has had no response or event, counted in ticks. Undefined once it has one. */
  silentMs: number | undefined;
  /** The `waitMs` that was last sent. */
  waitMs = 0;
  /** The last response that made the client retry. */
  rejection: HoldfastError | undefined;

  constructor(op: number, name: string, token: string, giveUpAt: number) {
    this.op = op;
    this.name = name;
    this.token = token;
    this.giveUpAt = giveUpAt;
  }

  /** Called with the final response, and with events before it. `response` is valid only during the call. */
  responded(_response: OpResponse): void {}

  /**
   * Called after `responded` if that was the success of a renewal's older copy. Returns whether the call stays open,
   * because its newest copy may find the claim gone, and makes the service send the claim's events to the new link.
   */
  staysOpen(): boolean {
    return false;
  }

  /** Called when a wait has probably been queued, on a link that does not report it. */
  presumedQueued(): void {}

  /** Called if there is no response: the call timed out, or no server can be used. */
  failed(_error: HoldfastError): void {}
}

/** Returns the owner to send, or undefined for the default one. A session's locks leave it to their session. */
export function givenOwnerOf({ params }: Call): string | undefined {
  return params.owner ?? (params.sessionId ? '' : undefined);
}

/** Returns the owner to send, as text. */
export function sentOwnerOf(call: Call): string {
  const hasOwner = call.op === Op.acquire || call.op === Op.adopt || call.op === Op.sessionOpen;
  return hasOwner ? (givenOwnerOf(call) ?? processOwner().text) : '';
}

/** Whether the server has yet to accept the last copy of a wait or watch. */
export function isUnconfirmed({ silentMs, rejection }: Call): boolean {
  return silentMs !== undefined || rejection !== undefined;
}

/** Whether the server has rejected a call because it gets too many, or is full. */
export function isThrottled(code: string): boolean {
  return code === 'rate_limited' || code === 'overloaded';
}

/** One of the last calls for a claim. A closing client still sends it, and waits for its response. */
export class FinalCall extends Call {}

/** A call that no caller waits for. It does not keep the process alive for long. */
export class BackgroundCall extends Call {}
