import type { InternalCalls } from '../internal-calls.ts';
import type { KnownSessions } from './known-sessions.ts';
import type { SessionName } from './session-name.ts';

/** What all steps of one request on a session share. */
export interface SessionContext {
  readonly calls: InternalCalls;
  readonly known: KnownSessions;
  readonly name: SessionName;
  /** The request's timeout, and the times in all responses to its steps, count from here. */
  readonly receivedAt: number;
}
