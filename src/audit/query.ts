/** Queries to a process's audit log. */
import type { RejectedRequests } from '../worker/channel/rejected.ts';
import type { AuditEvent } from './event.ts';
import type { RejectionCode } from './kafka/rejections.ts';

export interface Query {
  /** Selects the events of one lock, given with its slot, or of one principal. */
  readonly about: { readonly slot: number; readonly lock: string } | { readonly principal: string };
  /** Only events of this namespace match. Undefined means `default`. */
  readonly namespace: string | undefined;
  /** If set, only events of locks whose names begin with one of these prefixes match. */
  readonly prefixes?: readonly string[] | undefined;
  /** Inclusive bounds, in the time format of events. */
  readonly from?: string;
  readonly to?: string;
  readonly limit: number;
  readonly cursor?: LogCursor | undefined;
}

/** A position in the log: a group, and how many of its events to skip. */
export interface LogCursor {
  readonly group: number;
  readonly skip: number;
  /** Identifies the log that a gateway has chosen: from 1 to LOG_ID_MAX. */
  readonly log?: number | undefined;
}

export const LOG_ID_MAX = 99_999;

/** One page of results, newest first. A page that took long to find can be short or empty although more follow. */
export interface Found {
  /** Each event as JSON. */
  readonly events: readonly string[];
  /** Undefined on the last page. */
  readonly next: LogCursor | undefined;
  /** For a lock: the number of the last effect of its slot that the log has. */
  readonly revision?: number | undefined;
  /** By the id of an event without an owner: that of its session, if the log has it. */
  readonly sessionOwners?: Readonly<Record<string, string>> | undefined;
}

/** The log cannot respond with everything that was committed. The message says why; a retry may succeed. */
export class AuditUnavailable extends Error {
  override readonly name = 'AuditUnavailable';
}

/** A gateway has found no log to query. */
export class NoAuditLog extends Error {
  override readonly name = 'NoAuditLog';
}

/** Runs queries against the audit log. */
export interface AuditQueries {
  /** When the log's oldest events were written, in ms since the epoch. Null if it is empty, undefined for a gateway's relay. */
  readonly oldestMs?: number | null | undefined;
  /** @throws AuditUnavailable, NoAuditLog */
  ask(query: Query): Promise<Found>;
}

/** The audit trail, as the front sees it. */
export interface AuditTrail {
  /** Undefined if this process has no audit log. */
  readonly responses: AuditQueries | undefined;
  rejected(code: RejectionCode, rejected: RejectedRequests): void;
}

export function isInRange({ from, to }: Query, time: string): boolean {
  return (from === undefined || time >= from) && (to === undefined || time <= to);
}

/** Whether an event matches the query, apart from its time. Gaps and moves concern every lock of their slot. */
export function matches({ about, namespace, prefixes }: Query, event: AuditEvent): boolean {
  if (event.event === 'gap' || event.event === 'moved') return 'lock' in about;
  if (event.namespace !== namespace) return false;
  if (prefixes?.some((prefix) => event.lock?.startsWith(prefix)) === false) return false;
  if ('lock' in about) return event.lock === about.lock;
  return event.principal === about.principal || event.by === about.principal;
}
