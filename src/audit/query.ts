/** Questions that the log of a process answers. */
import type { AuditEvent } from './event.ts';

export interface Query {
  /** Of one lock with its slot, or of one principal. */
  readonly about: { readonly slot: number; readonly lock: string } | { readonly principal: string };
  /** Events of other namespaces are left out; undefined: `default`. */
  readonly namespace: string | undefined;
  /** Only events of locks whose names begin with one of these; undefined: all events. */
  readonly prefixes?: readonly string[] | undefined;
  /** Times as events have them, both inclusive. */
  readonly from?: string;
  readonly to?: string;
  readonly limit: number;
  readonly cursor?: LogCursor;
}

/** A position in the log: a group, and how many of its events were passed. */
export interface LogCursor {
  readonly group: number;
  readonly skip: number;
}

/** Newest first. */
export interface Found {
  /** Texts of events. */
  readonly events: readonly string[];
  /** undefined: there are no more. */
  readonly next: LogCursor | undefined;
}

/** The log cannot respond with everything that was committed. The message says why; a retry may succeed. */
export class AuditUnavailable extends Error {
  override readonly name = 'AuditUnavailable';
}

/** Whoever answers them. */
export interface AuditResponses {
  /** @throws AuditUnavailable */
  ask(query: Query): Promise<Found>;
}

/** The audit trail, as the front sees it. */
export interface AuditTrail {
  /** undefined: this process keeps no log. */
  readonly responses: AuditResponses | undefined;
}

/** Whether the answer has this event. Gaps and moves concern every lock of their slot. */
export function matches({ about, namespace, prefixes, from, to }: Query, event: AuditEvent): boolean {
  if ((from !== undefined && event.time < from) || (to !== undefined && event.time > to)) return false;
  if (event.event === 'gap' || event.event === 'moved') return 'lock' in about;
  if (event.namespace !== namespace) return false;
  if (prefixes?.some((prefix) => event.lock?.startsWith(prefix)) === false) return false;
  if ('lock' in about) return event.lock === about.lock;
  return event.principal === about.principal || event.by === about.principal;
}
