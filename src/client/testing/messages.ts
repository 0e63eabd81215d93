/** The requests and responses of the in-memory service. */
import * as Op from '../protocol/ops.ts';
import type { Params } from '../transport/call.ts';
import type { JsonResponse } from '../transport/http.ts';

export interface MemoryRequest {
  /** One of client/protocol/ops.ts. */
  readonly op: number;
  readonly name: string;
  /** The lock token, or the id of a session. */
  readonly token: string;
  readonly ttlMs: number;
  readonly waitMs: number;
  readonly params: Params;
  /** Receives the events of the claim that this request acquires or renews. */
  readonly listener?: Respond;
}

export function isOnSession(op: number): boolean {
  return op >= Op.sessionOpen && op <= Op.sessionEnd;
}

/** Has the fields of the HTTP API. A status below 200 is an event. */
export interface MemoryResponse extends JsonResponse {
  readonly status: number;
  /** In the event of a lost claim: its lock token. */
  readonly token?: string;
}

export type Respond = (response: MemoryResponse) => void;

const STATUSES = {
  bad_request: 400,
  lock_held: 409,
  wait_timeout: 409,
  mode_conflict: 409,
  session_bound: 409,
  cancelled: 409,
  already_succeeded: 409,
  not_held: 410,
  session_ended: 410,
  queue_full: 429,
} as const;

export type RejectionCode = keyof typeof STATUSES;

export function rejection(code: RejectionCode, fields: JsonResponse = {}): MemoryResponse {
  return { ...fields, code, status: STATUSES[code] };
}
