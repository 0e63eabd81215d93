/** One op of a client: the request and its response. */
import { makeToken } from '../../src/protocol/token.ts';
import { tokenText as textOf, UUID_BYTES } from '../../src/protocol/field-checks.ts';
import type { Call as CallKind, TokenFormat } from '../workload.ts';

/** A lock token or the id of a session. */
export function newToken(format: TokenFormat = 'uuid'): Buffer {
  const token = Buffer.allocUnsafe(UUID_BYTES);
  makeToken(token, 0);
  return format === 'uuid' ? token : Buffer.from(token.toString('base64url'));
}

/** Formats a token as a string. */
export function tokenText(token: Buffer): string {
  return textOf(token, 0, token.length);
}

export interface Call {
  readonly kind: CallKind;
  readonly socket: number;
  /** The lock name; '' for session calls. */
  readonly name: string;
  /** The lock token of an acquire, renew or release. */
  readonly token: Buffer | undefined;
  readonly session: Buffer | undefined;
  /** The owner label of an acquire; '' = none. */
  readonly owner: string;
  readonly ttlMs: number;
  readonly mode: number;
  readonly limit: number;
  readonly waitMs: number;
  /** A release whose acquire was sent once and got 201. */
  readonly isSentOnce: boolean;
  readonly dueAt: number;

  // ---- the response; status 0 means that the connection was lost before it arrived
  status: number;
  /** The error code; '' on success. */
  code: string;
  fencingToken: number;
  waitedMs: number;
  expiresInMs: number;
  /** The acquire waited in the lock's queue. */
  wasQueued: boolean;
}

export interface Transport {
  open(): Promise<void>;
  /** The call is sent by the next flush at the latest. */
  send(call: Call): void;
  flush(): void;
  end(): void;
}

/** Called exactly once per call, when it completes. */
export type OnResponse = (call: Call) => void;
