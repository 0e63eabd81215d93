/**
 * `GET /v1/locks` and `GET /v1/jobs`: builds one page out of pages from the terms that own slots, in
 * this process and in others.
 *
 * Locks are ordered by slot, then by the bytes of their name. A cursor is a position in
 * that order. Each term lists only its own slots and may stop early, so the combined
 * page is complete only up to the earliest position where one of them stopped. Slots may
 * change owners meanwhile. If two pages cover the same slot, the first one counts. If no
 * page covers a slot, the list would have a gap, so it is not returned.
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
import type { Timer } from '../../../../platform/clock.ts';
import type { OwnerShare } from '../../../../cluster/routing/owner-shares.ts';
import { CODES, codeOfWire, type ErrorCode } from '../../../../platform/errors.ts';
import { LIMITS } from '../../../../platform/limits.ts';
import { nextBackoffMs } from '../../../../platform/backoff.ts';
import { queryOp } from '../../../../protocol/binary/queries.ts';
import {
  OpResponse,
  type ResponseBytes,
  readClaimEntry,
  readResponse,
} from '../../../../protocol/binary/response.ts';
import { renderState } from '../../../../protocol/json/response.ts';
import {
  ListPage,
  readJobEntry,
  readListCover,
  readListEntry,
  readListPage,
} from '../../../../protocol/binary/page.ts';
import { renderHeld } from '../../../../protocol/claim-fields.ts';
import { checkName, checkOwner, decodeText } from '../../../../protocol/field-checks.ts';
import type { Connection } from '../../../connections/connections.ts';
import { reportShed } from '../../../admission/expensive-reads.ts';
import type { Exchange } from '../exchange.ts';
import type { HttpContext } from './ops.ts';
import { ListScope, type Position } from './list-scope.ts';
import { type ListedHolder, SessionOwners } from './session-owners.ts';
import { SessionSearch } from './session-search.ts';
import { queryTerms } from './term-queries.ts';
import { readQuery } from '../request-target.ts';

/** After this many steps, a listing returns a shorter page. Each step takes a round trip to the shards. */
const LIST_STEPS_MAX = 16;

const PARAMETERS = {
  locks: ['prefix', 'owner', 'limit', 'cursor', 'sessionOwners'],
  jobs: ['prefix', 'limit', 'cursor'],
};
type Listed = keyof typeof PARAMETERS;

/** Longest key of a position: it may be one byte longer than any key of a lock. */
const POSITION_BYTES_MAX = LIMITS.namespaceBytesMax + 1 + LIMITS.nameBytesMax + 1;

interface Query {
  readonly listed: Listed;
  readonly prefix: Buffer;
  readonly owner: Buffer;
  readonly limit: number;
  readonly from: Position;
  readonly withSessions: true | undefined;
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

/** Error codes that mean that some slots have no owner yet, so the listing is retried. */
const UNSERVED: ReadonlySet<ErrorCode> = new Set(['shard_unavailable', 'moving', 'not_owner']);

const GAP = 'Some slots have no owner at the moment, so the list would be incomplete.';
const NO_HOLDERS: readonly ListedHolder[] = [];

export function submitListing(context: HttpContext, exchange: Exchange, listed: Listed): void {
  const query = readListQuery(exchange, listed, context.routing.slots);
  if (query === undefined) return exchange.malformed();
  const scope = ListScope.of(exchange.identity, query.prefix);
  if (scope === undefined) return exchange.forbidden(exchange.identity.rejectTo('read'));
  new Listing(context, exchange, query, scope).start();
}

function readListQuery(exchange: Exchange, listed: Listed, slots: number): Query | undefined {
  const given = readQuery(exchange.query, PARAMETERS[listed], exchange.problems);
  const prefix = readPrefix(exchange, given);
  const owner = Buffer.from(given.get('owner') ?? '');
  const wrongOwner = checkOwner(owner, 0, owner.length);
  if (wrongOwner !== '') exchange.problem('query/owner', wrongOwner);
  const limit = readLimit(exchange, given);
  const cursor = given.get('cursor');
  const from = cursor === undefined ? { slot: 0, key: Buffer.alloc(0) } : readCursor(cursor, slots);
  if (from === undefined) exchange.problem('query/cursor', 'must be the nextCursor of an earlier response');
  const sessionOwners = given.get('sessionOwners') ?? 'false';
  if (!['true', 'false'].includes(sessionOwners))
    exchange.problem('query/sessionOwners', 'must be true or false');
  if (exchange.problems.length > 0 || from === undefined) return undefined;
  return { listed, prefix, owner, limit, from, withSessions: sessionOwners === 'true' || undefined };
}

export function readLimit(exchange: Exchange, given: ReadonlyMap<string, string>): number {
  const text = given.get('limit') ?? String(LIMITS.listLimitDefault);
  const limit = Number(text);
  if (!/^\d{1,4}$/.test(text) || limit < 1 || limit > LIMITS.listLimitMax)
    exchange.problem('query/limit', `must be an integer from 1 to ${LIMITS.listLimitMax}`);
  return limit;
}

export function readPrefix(exchange: Exchange, given: ReadonlyMap<string, string>): Buffer {
  const prefix = Buffer.from(given.get('prefix') ?? '');
  if (prefix.length > 0 && checkPrefix(prefix) !== '') exchange.problem('query/prefix', checkPrefix(prefix));
  return prefix;
}

/** A prefix may be `.` or `..`; only complete names may not. */
function checkPrefix(prefix: Buffer): string {
  const longer = Buffer.concat([prefix, Buffer.from('x')]);
  return prefix.length === LIMITS.nameBytesMax
    ? checkName(prefix, 0, prefix.length)
    : checkName(longer, 0, longer.length);
}

/** Slot and key of the position in base64url; clients treat it as opaque. */
function writeCursor({ slot, key }: Position): string {
  const head = Buffer.alloc(2);
  head.writeUInt16LE(slot);
  return Buffer.concat([head, key]).toString('base64url');
}

function readCursor(cursor: string, slots: number): Position | undefined {
  if (!/^[\w-]{3,800}$/.test(cursor)) return undefined;
  const bytes = Buffer.from(cursor, 'base64url');
  const position = { slot: bytes.readUInt16LE(0), key: bytes.subarray(2) };
  const sound = position.slot < slots && position.key.length <= POSITION_BYTES_MAX;
  return sound && writeCursor(position) === cursor ? position : undefined;
}

class Listing implements Connection {
  private readonly context: HttpContext;
  private readonly exchange: Exchange;
  private readonly query: Query;
  private readonly scope: ListScope;
  /** A new number for each attempt, so that responses to earlier attempts are dropped. */
  private number: number;
  private readonly receivedAt: number;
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
  private readonly response = new OpResponse();
  private readonly page = new ListPage();
  /** Undefined if the list is complete to its end. */
  private bound: Bound | undefined;
  private left = 0;
  private delayMs: number = LIMITS.resumeMs;
  private timer: Timer | undefined;
  private search: SessionSearch | undefined;
  private sessionFilter: Uint8Array | undefined;

  constructor(context: HttpContext, exchange: Exchange, query: Query, scope: ListScope) {
    this.context = context;
    this.exchange = exchange;
    this.query = query;
    this.scope = scope;
    this.from = query.from;
    this.covered = new Uint8Array(context.routing.slots);
    this.receivedAt = context.clock.now();
    this.number = context.connections.add(this);
    exchange.onAbort = () => this.leave();
  }

  start(): void {
    const { owner, withSessions } = this.query;
    if (!withSessions || owner.length === 0) return this.ask();
    this.search = new SessionSearch(this.context, this.receivedAt, this);
    this.search.ask(owner);
  }

  begin(sessionFilter: Uint8Array | undefined): void {
    this.search = undefined;
    this.sessionFilter = sessionFilter;
    this.exchange.guard(() => this.ask());
  }

  /** Requests a page from the owners of the next slots. */
  private ask(): void {
    const { routing, connections } = this.context;
    const all = routing.shares(this.from.slot).sort((a, b) => a.first - b.first);
    const shares = all.slice(0, this.terms);
    const unasked = all.at(shares.length);
    this.bound = unasked && { slot: unasked.first, key: Buffer.alloc(0), isPlanned: true };
    this.found = [];
    this.covered.fill(0);
    if (shares.length === 0) return this.finish();
    if (connections.full(shares.length)) return this.fail('overloaded');
    // Locks are spread unevenly, so each term may return several times its share.
    const share = Math.ceil(this.missing / shares.length);
    this.termLimit = Math.min(this.missing, LIMITS.listTermsMin * share);
    this.left = shares.length;
    connections.open += shares.length;
    this.submit(shares);
  }

  private get missing(): number {
    return this.query.limit - this.listed.length;
  }

  private submit(shares: readonly OwnerShare[]): void {
    const { owner, withSessions } = this.query;
    const { routing } = this.context;
    const op = queryOp({
      type: this.query.listed === 'jobs' ? 'jobs' : 'list',
      prefix: this.scope.keyPrefix,
      owner,
      cursor: this.from,
      limit: this.termLimit,
      withSessions,
      sessionFilter: this.sessionFilter,
    });
    op.connection = this.number;
    op.receivedAt = this.receivedAt;
    const failure = queryTerms(routing, op, shares, () => this.left === 0);
    if (failure === 'full') this.fail('overloaded');
    else if (failure === 'noLink') this.later('shard_unavailable');
  }

  responses(source: ResponseBytes, from: number, end: number): void {
    for (let at = from; at < end && this.left > 0;) {
      at = readResponse(source, at, this.response);
      if (this.response.code !== 0) return this.rejected(codeOfWire(this.response.code) ?? 'internal');
      this.addPage(source, this.response.detailAt, this.response.detailAt + this.response.detailLength);
      this.left--;
      this.context.connections.open--;
      if (this.left === 0) this.finish();
    }
  }

  reject(_id: number, code: ErrorCode): void {
    this.rejected(code);
  }

  flush(): void {}

  sweep(_now: number, overdue: number): void {
    if (this.receivedAt < overdue) this.fail('shard_unavailable');
  }

  shutDown(): void {
    this.fail('draining');
  }

  private addPage(source: ResponseBytes, from: number, end: number): void {
    const { page, response, scope } = this;
    const isJobs = this.query.listed === 'jobs';
    const entries: Found[] = [];
    let at = readListPage(source, from, end, page);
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

  private finish(): void {
    const { bound } = this;
    const found = bound === undefined ? this.found : this.found.filter((lock) => compare(lock, bound) <= 0);
    const sure = [...this.listed, ...found.sort(compare)];
    const shown = sure.slice(0, countThatFits(sure, this.query.limit));
    const next = shown.length < sure.length ? shown[shown.length - 1] : bound;
    if (this.hasGap(next)) return this.later('shard_unavailable', GAP);
    const isFull = shown.length < sure.length || shown.length === this.query.limit;
    if (bound?.isPlanned && !isFull && this.steps < LIST_STEPS_MAX) return this.continueAt(bound, sure);
    this.leave();
    if (this.query.withSessions)
      this.respondWithSessionOwners(shown, next).catch((error: unknown) => this.exchange.crashed(error));
    else
      this.respond(
        shown.map(({ members }) => members),
        next,
      );
  }

  private async respondWithSessionOwners(found: readonly Found[], next: Position | undefined): Promise<void> {
    const { context, exchange, query } = this;
    const owners = new SessionOwners(
      context.coordinators.sessions,
      exchange.identity.caller.prefix,
      this.receivedAt,
    );
    const failure = await owners.load(found.flatMap(({ holders }) => holders));
    if (failure !== undefined) return this.sendFault(failure);
    const wanted = query.owner.toString();
    const matches = (holder: ListedHolder): boolean =>
      ['', holder.owner, owners.ownerOf(holder)].includes(wanted);
    const shown = found.filter(({ holders }) => holders.some(matches));
    this.respond(
      shown.map(({ members, holders }) => members + owners.render(holders)),
      next,
    );
  }

  /** @param states each as JSON without braces */
  private respond(states: readonly string[], next: Position | undefined): void {
    const locks = states.map((members) => `{${members}}`).join(',');
    const cursor = next === undefined ? '' : `,"nextCursor":"${writeCursor(next)}"`;
    this.exchange.json(200, `{"${this.query.listed}":[${locks}]${cursor}}`);
  }

  private continueAt(bound: Position, listed: Found[]): void {
    const slotsPerLock = Math.max(1, bound.slot - this.query.from.slot) / listed.length;
    this.listed = listed;
    this.from = bound;
    this.steps++;
    // At worst, each slot has another owner.
    this.terms = LIMITS.listTermsMin + Math.ceil(this.missing * slotsPerLock);
    this.ask();
  }

  /** Whether some slot before `next` is covered by no page. */
  private hasGap(next: Position | undefined): boolean {
    const { covered, context } = this;
    const upTo = next === undefined ? covered.length : next.slot + (next.key.length > 0 ? 1 : 0);
    let slot = covered.indexOf(0, this.from.slot);
    while (slot >= 0 && slot < upTo && !context.routing.hasSlot(slot)) slot = covered.indexOf(0, slot + 1);
    return slot >= 0 && slot < upTo;
  }

  private rejected(code: ErrorCode): void {
    if (UNSERVED.has(code)) this.later(code);
    else this.fail(code);
  }

  /** Retries after a delay, if there is time left. */
  private later(code: ErrorCode, detail?: string): void {
    const { clock, connections, requestTimeoutMs } = this.context;
    if (clock.now() + this.delayMs >= this.receivedAt + requestTimeoutMs) return this.fail(code, detail);
    this.leave();
    this.number = connections.add(this);
    this.timer = clock.after(this.delayMs, () => this.exchange.guard(() => this.ask()));
    this.delayMs = nextBackoffMs(this.delayMs, LIMITS.resumeMsMax);
  }

  private fail(code: ErrorCode, detail?: string): void {
    this.leave();
    this.sendFault(code, detail);
  }

  private sendFault(code: ErrorCode, detail?: string): void {
    if (code === 'overloaded' && this.exchange.waiting) reportShed(this.context, this.exchange);
    this.exchange.fault(CODES[code].status === 503 ? code : 'shard_unavailable', detail);
  }

  private leave(): void {
    this.timer?.cancel();
    this.search?.leave();
    this.search = undefined;
    this.context.connections.remove(this.number);
    this.context.connections.open -= this.left;
    this.left = 0;
  }
}

/** Each worker bounds only its own page. The first lock always fits, so that the cursor advances. */
function countThatFits(locks: readonly Found[], limit: number): number {
  let bytes = 0;
  for (const [i, { members }] of locks.entries()) {
    bytes += Buffer.byteLength(members);
    if (i === limit || (i > 0 && bytes > LIMITS.requestLargeStatesBytesMax)) return i;
  }
  return locks.length;
}

function compare(a: Position, b: Position): number {
  return a.slot - b.slot || Buffer.compare(a.key, b.key);
}
