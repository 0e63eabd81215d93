/**
 * Builds one page of a listing of locks or jobs out of pages from the terms that own slots, in this process and in
 * others.
 *
 * Locks are ordered by slot, then by the bytes of their name. A cursor is a position in
 * that order. Each term lists only its own slots and may stop early, so the combined
 * page is complete only up to the earliest position where one of them stopped. Slots may
 * change owners meanwhile. If two pages cover the same slot, the first one counts. If no
 * page covers a slot, the list would have a gap, so it is not returned. Nothing waits for a shard
 * that is down: the listing fails at once, or with `partial` leaves its slots out.
 *
 * Each step queries only the owners of the next slots, for about their share of the missing locks. The first
 * step queries a few, and what they return shows how many the next one needs.
 *
 *   querying ─ a page from each term ─► responded
 *     ▲ └─ a slot without an owner, a term that ended ─► waiting ─ no time left ─► rejected
 *     └──────── after LIMITS.resumeMs, doubled each time ──┘
 *
 * With `sessionOwners`, the owners of the page's sessions are read last. With `owner` too, a search for that owner's
 * sessions comes first, so that the terms can leave out nearly all locks of other sessions.
 */
import type { Routing } from '../../../cluster/routing/routing.ts';
import { nextBackoffMs } from '../../../platform/backoff.ts';
import type { Clock, Timer } from '../../../platform/clock.ts';
import { CODES, type ErrorCode } from '../../../platform/errors.ts';
import { LIMITS } from '../../../platform/limits.ts';
import {
  ListPage,
  readJobEntry,
  readListCover,
  readListEntry,
  readListPage,
} from '../../../protocol/binary/page.ts';
import { queryOp } from '../../../protocol/binary/queries.ts';
import { OpResponse, type ResponseBytes, readClaimEntry } from '../../../protocol/binary/response.ts';
import { renderHeld } from '../../../protocol/claim-fields.ts';
import { decodeText } from '../../../protocol/field-checks.ts';
import { renderState } from '../../../protocol/json/response.ts';
import type { QueryOf } from '../../../protocol/openapi/routes.ts';
import type { ExpensiveReads } from '../../admission/expensive-reads.ts';
import type { Rejection } from '../../admission/gate.ts';
import type { Connections } from '../../connections/connections.ts';
import type { Identity } from '../../identity/identity.ts';
import type { Coordinators } from '../coordinators.ts';
import { readCursor, writeCursor } from './cursor.ts';
import { ListScope, type Position } from './list-scope.ts';
import { type ListedHolder, SessionOwners } from './session-owners.ts';
import { searchSessions } from './session-search.ts';
import { queryTerms } from './term-queries.ts';

/** After this many steps, a listing returns a shorter page. Each step takes a round trip to the shards. */
const LIST_STEPS_MAX = 16;

export interface ListingContext {
  readonly connections: Connections;
  readonly routing: Routing;
  readonly coordinators: Pick<Coordinators, 'sessions'>;
  readonly clock: Clock;
  readonly requestTimeoutMs: number;
}

export interface Page {
  /** The list and its cursor as JSON, without braces. */
  readonly members: string;
}

export type Listed = 'locks' | 'jobs';
export type ListQuery = Pick<QueryOf<'listLocks'>, 'limit'> &
  Partial<QueryOf<'listJobs'> & QueryOf<'listLocks'>>;

export interface ListRequest {
  readonly listed: Listed;
  readonly prefix: Buffer;
  readonly owner: Buffer;
  readonly limit: number;
  /** The page ends before the lock that would make it larger. */
  readonly bytesMax: number;
  readonly from: Position;
  readonly withSessions: true | undefined;
  readonly mayBePartial: boolean;
}

interface Found extends Position {
  /** The state of the lock, or the job, as JSON, without braces. */
  readonly members: string;
  /** Only with `sessionOwners`. */
  readonly holders: readonly ListedHolder[];
}

/** The list is complete up to this position. */
interface Bound extends Position {
  /** The step asked for no more. Otherwise a worker has reached one of its own limits, and the page ends. */
  readonly isPlanned: boolean;
}

/** What a page shows, and where the next one begins. */
interface Merged {
  readonly shown: readonly Found[];
  readonly next: Position | undefined;
}

/** Error codes that mean that some slots have no owner yet, so the listing is retried. */
const UNSERVED: ReadonlySet<ErrorCode> = new Set(['shard_unavailable', 'moving', 'not_owner']);

const GAP: Rejection = {
  code: 'shard_unavailable',
  detail: 'Some slots have no owner at the moment, so the list would be incomplete.',
};
const NO_HOLDERS: readonly ListedHolder[] = [];

/** Returns undefined if the cursor is not one of this cluster. */
export function listRequestOf(listed: Listed, query: ListQuery, slots: number): ListRequest | undefined {
  const { prefix = '', owner = '', limit, cursor, sessionOwners, partial = false } = query;
  const from = readCursor(cursor, slots);
  const withSessions = sessionOwners || undefined;
  return (
    from && {
      listed,
      prefix: Buffer.from(prefix),
      owner: Buffer.from(owner),
      limit,
      bytesMax: LIMITS.requestLargeStatesBytesMax,
      from,
      withSessions,
      mayBePartial: partial,
    }
  );
}

/**
 * @param signal the caller has left, so the result no longer matters
 * @param reads where the request has its permit
 */
export async function listPage(
  context: ListingContext,
  identity: Identity,
  request: ListRequest,
  signal: AbortSignal,
  reads?: Pick<ExpensiveReads, 'awaitsSlots'>,
): Promise<Page | Rejection> {
  const scope = ListScope.of(identity, request.prefix);
  if (scope === undefined) return { code: 'forbidden', detail: identity.rejectTo('read') };
  const overdue = new AbortController();
  const endAt = context.clock.now() + context.requestTimeoutMs;
  let timer: Timer | undefined;
  const onWait = (): void => {
    reads?.awaitsSlots();
    // Each retry has a timeout of its own.
    timer ??= context.clock.after(endAt - context.clock.now(), () => overdue.abort());
  };
  const listing = new Listing(context, identity, request, scope, AbortSignal.any([signal, overdue.signal]));
  const page = await listing.run(onWait).finally(() => timer?.cancel());
  return 'members' in page || CODES[page.code].status === 503 ? page : { ...page, code: 'shard_unavailable' };
}

class Listing {
  private readonly context: ListingContext;
  private readonly identity: Identity;
  private readonly query: ListRequest;
  private readonly scope: ListScope;
  private readonly signal: AbortSignal;
  private readonly receivedAt: number;
  /** When the current attempt began. Workers reject an old query as `overloaded`, so a retry must be a new one. */
  private attemptedAt: number;
  /** The locks of the earlier steps, in order, and those of this step. */
  private listed: Found[] = [];
  private found: Found[] = [];
  private from: Position;
  private steps = 1;
  /** How many terms this step queries at most, and how many locks each may return. */
  private terms: number = LIMITS.listTermsMin;
  private termLimit = 0;
  /** 1 for each slot that a page has covered. */
  private readonly covered: Uint8Array;
  /** By index: the names of the shards that were down in any step, and whose slots the page leaves out. */
  private readonly down = new Map<number, string>();
  private readonly response = new OpResponse();
  private readonly page = new ListPage();
  /** Undefined if the list is complete to its end. */
  private bound: Bound | undefined;
  private delayMs: number = LIMITS.resumeMs;

  constructor(
    context: ListingContext,
    identity: Identity,
    query: ListRequest,
    scope: ListScope,
    signal: AbortSignal,
  ) {
    this.context = context;
    this.identity = identity;
    this.query = query;
    this.scope = scope;
    this.signal = signal;
    this.from = query.from;
    this.covered = new Uint8Array(context.routing.slots);
    this.receivedAt = this.attemptedAt = context.clock.now();
  }

  async run(onWait: () => void): Promise<Page | Rejection> {
    const { context, query, receivedAt, signal } = this;
    const needsFilter = query.withSessions && query.owner.length > 0;
    const filter = needsFilter ? await searchSessions(context, query.owner, receivedAt, signal) : undefined;
    for (;;) {
      const step = (await this.collect(filter)) ?? this.merge();
      if (step === 'unfinished') continue;
      if (step === 'shardDown') return shardsDown([...this.down.values()]);
      if ('shown' in step) return this.render(step);
      if (!UNSERVED.has(step.code) || !this.hasTimeToRetry) return step;
      onWait();
      await this.backOff();
      this.attemptedAt = context.clock.now();
      if (signal.aborted) return { code: 'cancelled', detail: '' };
      if (context.connections.closed.aborted) return { code: 'draining', detail: '' };
    }
  }

  /** Adds a page from each owner of the next slots. */
  private async collect(sessionFilter: Uint8Array | undefined): Promise<Rejection | undefined> {
    const { routing } = this.context;
    const { downShards } = routing;
    for (const [shard, name] of downShards) this.down.set(shard, name);
    const all = routing
      .shares(this.from.slot)
      .filter(({ shard }) => !downShards.has(shard))
      .sort((a, b) => a.first - b.first);
    const shares = all.slice(0, this.terms);
    const unasked = all.at(shares.length);
    this.bound = unasked && { slot: unasked.first, key: Buffer.alloc(0), isPlanned: true };
    this.found = [];
    this.covered.fill(0);
    if (shares.length === 0) return undefined;
    // Locks are spread unevenly, so each term may return several times its share.
    const share = Math.ceil(this.missing / shares.length);
    this.termLimit = Math.min(this.missing, LIMITS.listTermsMin * share);
    const { listed, owner, withSessions } = this.query;
    const op = queryOp({
      type: listed === 'jobs' ? 'jobs' : 'list',
      prefix: this.scope.keyPrefix,
      owner,
      cursor: this.from,
      limit: this.termLimit,
      withSessions,
      sessionFilter,
    });
    op.receivedAt = this.attemptedAt;
    const pages = await queryTerms(this.context, op, shares, this.signal);
    if (pages.code !== undefined) return { code: pages.code, detail: '' };
    for (const page of pages.body) this.addPage(page);
    return undefined;
  }

  private get missing(): number {
    return this.query.limit - this.listed.length;
  }

  private addPage(source: ResponseBytes): void {
    const end = source.length;
    const { page, response, scope } = this;
    const isJobs = this.query.listed === 'jobs';
    const entries: Found[] = [];
    let at = readListPage(source, 0, end, page);
    for (let i = 0; i < page.count; i++) {
      at = isJobs ? readJobEntry(source, at, end, page) : readListEntry(source, at, end, page, response);
      const key = Buffer.from(source.bytes.subarray(page.keyAt, page.keyAt + page.keyLength));
      const nameBytes = scope.nameOf(key);
      const name = JSON.stringify(decodeText(nameBytes, 0, nameBytes.length));
      const members = isJobs
        ? `"name":${name},"last":${decodeText(source.bytes, page.stateAt, at - page.stateAt)}`
        : renderState(source, response, name) + (page.held ? `,${renderHeld(page.held)}` : '');
      entries.push({
        slot: page.slot,
        key,
        members,
        holders: page.hasSessions ? this.readHolders(source, end) : NO_HOLDERS,
      });
    }
    const fresh = new Set(readListCover(source, at, end).filter((slot) => this.covered[slot] === 0));
    for (const slot of fresh) this.covered[slot] = 1;
    this.found.push(...entries.filter(({ slot, key }) => fresh.has(slot) && scope.shows(key)));
    if (page.next >= this.context.routing.slots) return;
    const last = entries[entries.length - 1];
    const key = last?.slot === page.next ? last.key : Buffer.alloc(0);
    const stopped = scope.clean({ slot: page.next, key });
    if (stopped.slot >= this.context.routing.slots) return;
    const isPlanned = page.count >= this.termLimit && this.termLimit < this.missing;
    if (this.bound === undefined || compare(stopped, this.bound) < 0) this.bound = { ...stopped, isPlanned };
  }

  /** The holders of the entry that was read last. */
  private readHolders(source: ResponseBytes, end: number): ListedHolder[] {
    const { page, response } = this;
    let at = response.entriesAt;
    return page.sessions.map((session) => {
      at = readClaimEntry(source, at, end, response);
      const { fencingToken, ownerBytes, ownerAt, ownerLength } = response;
      return { fencingToken, owner: decodeText(ownerBytes, ownerAt, ownerLength), session };
    });
  }

  private merge(): Merged | Rejection | 'shardDown' | 'unfinished' {
    const { bound } = this;
    const found = bound === undefined ? this.found : this.found.filter((lock) => compare(lock, bound) <= 0);
    const sure = [...this.listed, ...found.sort(compare)];
    const shown = sure.slice(0, countThatFits(sure, this.query));
    const next = shown.length < sure.length ? shown[shown.length - 1] : bound;
    const gaps = this.gapsBefore(next);
    if (!this.query.mayBePartial && gaps.some((slot) => this.isDown(slot))) return 'shardDown';
    if (gaps.some((slot) => !this.isDown(slot))) return GAP;
    const isFull = shown.length < sure.length || shown.length === this.query.limit;
    if (!bound?.isPlanned || isFull || this.steps >= LIST_STEPS_MAX) return { shown, next };
    this.continueAt(bound, sure);
    return 'unfinished';
  }

  private async render({ shown, next }: Merged): Promise<Page | Rejection> {
    const states = this.query.withSessions
      ? await this.withSessionOwners(shown)
      : shown.map(({ members }) => members);
    if ('code' in states) return states;
    const list = states.map((members) => `{${members}}`).join(',');
    const cursor = next === undefined ? '' : `,"nextCursor":"${writeCursor(next)}"`;
    const missing =
      this.query.mayBePartial && this.down.size > 0
        ? `,"missing":${JSON.stringify([...this.down.values()])}`
        : '';
    return { members: `"${this.query.listed}":[${list}]${cursor}${missing}` };
  }

  /** Returns the states that match the owner, each as JSON without braces. */
  private async withSessionOwners(found: readonly Found[]): Promise<string[] | Rejection> {
    const { context, identity, query } = this;
    const owners = new SessionOwners(context.coordinators.sessions, identity.caller.prefix, this.receivedAt);
    const failure = await owners.load(found.flatMap(({ holders }) => holders));
    if (failure !== undefined) return { code: failure, detail: '' };
    const wanted = query.owner.toString();
    const matches = (holder: ListedHolder): boolean =>
      ['', holder.owner, owners.ownerOf(holder)].includes(wanted);
    return found
      .filter(({ holders }) => holders.some(matches))
      .map(({ members, holders }) => members + owners.render(holders));
  }

  private continueAt(bound: Position, listed: Found[]): void {
    const slotsPerLock = Math.max(1, bound.slot - this.query.from.slot) / listed.length;
    this.listed = listed;
    this.from = bound;
    this.steps++;
    // At worst, each slot has another owner.
    this.terms = LIMITS.listTermsMin + Math.ceil(this.missing * slotsPerLock);
  }

  /** The slots before `next` that no page covers. */
  private gapsBefore(next: Position | undefined): number[] {
    const { covered, context } = this;
    const upTo = next === undefined ? covered.length : next.slot + (next.key.length > 0 ? 1 : 0);
    const gaps: number[] = [];
    for (let slot = this.from.slot; slot < upTo; slot++)
      if (covered[slot] === 0 && context.routing.hasSlot(slot)) gaps.push(slot);
    return gaps;
  }

  /** A process that has started during an outage doesn't know which slots that shard has. */
  private isDown(slot: number): boolean {
    const shard = this.context.routing.shardOf(slot);
    return shard < 0 ? this.down.size > 0 : this.down.has(shard);
  }

  private get hasTimeToRetry(): boolean {
    return this.context.clock.now() + this.delayMs < this.receivedAt + this.context.requestTimeoutMs;
  }

  /** Ends early if the caller leaves or the process stops. */
  private async backOff(): Promise<void> {
    const { clock, connections } = this.context;
    const { promise, resolve } = Promise.withResolvers<void>();
    const wake = (): void => resolve();
    const timer = clock.after(this.delayMs, wake);
    const signals = [this.signal, connections.closed];
    for (const signal of signals) signal.addEventListener('abort', wake);
    await promise;
    for (const signal of signals) signal.removeEventListener('abort', wake);
    timer.cancel();
    this.delayMs = nextBackoffMs(this.delayMs, LIMITS.resumeMsMax);
  }
}

function shardsDown(names: readonly string[]): Rejection {
  const detail = `Shard ${names.join(' and ')} can't be used, so the list would be incomplete.`;
  return { code: 'shard_unavailable', detail };
}

/** Each worker bounds only its own page. The first lock always fits, so that the cursor advances. */
function countThatFits(locks: readonly Found[], { limit, bytesMax }: ListRequest): number {
  let bytes = 0;
  for (const [i, { members }] of locks.entries()) {
    bytes += Buffer.byteLength(members);
    if (i === limit || (i > 0 && bytes > bytesMax)) return i;
  }
  return locks.length;
}

function compare(a: Position, b: Position): number {
  return a.slot - b.slot || Buffer.compare(a.key, b.key);
}
