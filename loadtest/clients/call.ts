/** One op of a client: the request and its response. */
import { makeToken } from '../../src/protocol/token.ts';
import { tokenText as textOf, UUID_BYTES } from '../../src/protocol/field-checks.ts';
import type { Call as CallKind } from '../workload.ts';

/** A UUID in 16 bytes: a lock token or the id of a session. */
export function newToken(): Buffer {
  const token = Buffer.allocUnsafe(UUID_BYTES);
  makeToken(token, 0);
  return token;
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
  readonly ttlMs: number;
  readonly mode: number;
  readonly limit: number;
  readonly waitMs: number;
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
