/**
 * Atomic batches of acquires: either all locks are held, or none.
 *
 *   joining ─► acquiring ─► activating ─► confirming ─► checking ─► held
 *      │           └────────────┴─► undoing ◄─┤            │
 *      └─────────────► failed ◄────────┘      └─ rolling back
 *
 *   joining       sends sessionJoin to the session, for slots in which it has no locks yet
 *   acquiring     tries every lock, one owner after another, in an order that all
 *                 processes share: of two overlapping batches, one succeeds.
 *                 The claims are pending. They block other clients, but are not
 *                 reported to anybody, and expire after LIMITS.unconfirmedMs
 *   activating    sends sessionActivate for new slots of sessions
 *   confirming    sends one op to each slot, all at once. It turns all pending claims of
 *                 the slot into real ones in one step, if none has expired. Begins only
 *                 while the pending claims have at least half of their time left
 *   checking      verifies the claims whose expiry is unknown (in sessions), and those whose
 *                 retried confirm returned not_held: the first one may have taken effect
 *   undoing       ends the stubs of the batch, and with them all pending claims. Waits
 *                 for that until the request's time is up: the claims would expire
 *                 anyway, and this batch never sends a confirm again
 *   rolling back  one slot was too late, but others are confirmed: releases their
 *                 claims as well
 *
 * A lock that the same token already held (status 200) does not belong to the batch: if the batch fails, the
 * lock stays held. So after outcome_unknown the client can retry the batch with the same tokens: the retry
 * finds the confirmed locks and acquires the rest. A batch with an unknown outcome is never rolled back
 * later, because a retry may have reported its claims as held. If this process dies partway through, pending
 * claims expire on their own, and confirmed claims expire by their TTL.
 */
import { CODES, codeOfWire, type ErrorCode } from '../../platform/errors.ts';
import { LIMITS } from '../../platform/limits.ts';
import { Kind, KindFlag, Op } from '../../platform/op.ts';
import { type OpResponse, ResponseBytes } from '../../protocol/binary/response.ts';
import { copyOf } from '../../protocol/bytes.ts';
import { writeRejection } from '../../protocol/binary/rejection.ts';
import { type AtomicItem, BatchItems, type BatchPart, type Membership } from './atomic-items.ts';
import { RetryOn, type InternalCalls, type Done, type Reply } from './internal-calls.ts';
import type { AtomicBatch, AtomicBatches, BatchResponder } from './coordination.ts';
import { fanOut } from './fan-out.ts';
import type { KnownSessions } from './sessions/known-sessions.ts';
import { promisedUntil, writeTimes } from './claim-times.ts';

export interface AtomicSettings {
  readonly calls: InternalCalls;
  readonly known: KnownSessions;
}

export class Atomic implements AtomicBatches {
  private readonly settings: AtomicSettings;

  constructor(settings: AtomicSettings) {
    this.settings = settings;
  }

  begin(responder: BatchResponder): AtomicBatch | undefined {
    if (this.settings.calls.full(LIMITS.batchOpsMax)) return undefined;
    return new Batch(this.settings, responder);
  }
}

/** Why the batch fails: the rejection of one item, or an error of the whole batch. */
interface Failure {
  /**
   * The failure with the lowest rank is reported: first a held lock, then other rejections,
   * then errors of the service.
   */
  readonly rank: number;
  readonly index: number;
  readonly code: ErrorCode;
  readonly response: ResponseBytes;
}

const SERVICE_ERRORS: readonly ErrorCode[] = [
  'moving',
  'shard_unavailable',
  'outcome_unknown',
  'overloaded',
  'draining',
];

const op = new Op();

class Batch implements AtomicBatch {
  private readonly calls: InternalCalls;
  private readonly known: KnownSessions;
  private responder: BatchResponder | undefined;
  private readonly batch = new BatchItems();
  private failure: Failure | undefined;
  /** When the first acquire was sent. */
  private acquiredFrom = 0;
  /** A claim may still be held after the rollback. */
  private mayHoldClaims = false;

  constructor({ calls, known }: AtomicSettings, responder: BatchResponder) {
    this.calls = calls;
    this.known = known;
    this.responder = responder;
  }

  add(request: Op): void {
    const { slots } = this.calls;
    const { bytes, keyAt, keyLength, namespaceLength } = request;
    const slot = slots.slotOfKey(bytes, keyAt, keyLength, namespaceLength);
    this.batch.add(request, slot, slots.map.at(slot)?.id ?? '');
  }

  submit(): void {
    this.calls.defer(() => this.begin());
  }

  leave(): void {
    this.responder = undefined;
  }

  private begin(): void {
    const { batch } = this;
    if (batch.bytes > LIMITS.batchBytesMax) return this.reject('too_large');
    const full = batch.memberships.find(({ name }) => this.known.isFull(name));
    if (full !== undefined) return this.rejectItem(full.first, 'quota_exceeded');
    const unknown = batch.memberships.filter(({ name, slot }) => !this.known.isActive(name, slot));
    fanOut({
      items: unknown,
      send: ({ name, slot }, done) => {
        name.atHome(op, Kind.sessionJoin, batch.receivedAt, slot);
        this.calls.call(op, RetryOn.unknown, done);
      },
      responded: (membership, reply) => this.joined(membership, reply),
      finished: () => (this.failure === undefined ? this.acquire(batch.groups(), 0) : this.fail()),
    });
  }

  private joined(membership: Membership, reply: Reply): void {
    const { response } = reply;
    if (response.code !== 0) return this.rejected(membership.first, reply);
    membership.isNew = response.detailBytes[response.detailAt] !== 1;
    membership.ttlMs = response.ttlMs;
  }

  private acquire(groups: readonly (readonly BatchPart[])[], next: number): void {
    if (this.failure !== undefined || this.responder === undefined) return this.undo();
    if (next === groups.length) return this.activate();
    if (next === 0) this.acquiredFrom = this.calls.clock.now();
    for (const part of groups[next]) part.isSent = true;
    fanOut({
      items: groups[next].flatMap(({ items }) => items),
      send: (item, done) => this.sendAcquire(item, done),
      responded: (item, reply) => this.acquired(item, reply),
      finished: () => this.acquire(groups, next + 1),
    });
  }

  /** A slot that this process took for active may have no stub, if the session is wide. Then it joins after all. */
  private sendAcquire(item: AtomicItem, done: Done, isRetry = false): void {
    const { batch, calls } = this;
    const { membership, slot } = item;
    const hasJoined = membership === undefined || membership.isNew || isRetry;
    batch.acquire(op, item);
    calls.callAt(slot, op, RetryOn.unserved, (reply) => {
      if (hasJoined || reply.response.code !== CODES.session_ended.wire) return done(reply);
      membership.name.atHome(op, Kind.sessionJoin, batch.receivedAt, slot);
      calls.call(op, RetryOn.unknown, (joined) => {
        if (joined.response.code !== 0) return done(joined);
        this.joined(membership, joined);
        this.sendAcquire(item, done, true);
      });
    });
  }

  private acquired(item: AtomicItem, reply: Reply): void {
    const { response, source, at, end } = reply;
    if (response.code !== 0) {
      const { membership, index } = item;
      if (response.code === CODES.session_ended.wire && membership !== undefined) {
        this.known.forgetSlot(membership.name, membership.slot);
        // The session was alive when the slot joined. So it has just ended, or its stub in this slot has.
        // A retry will find out which.
        if (membership.isNew) return this.fault('shard_unavailable');
      }
      return this.rejected(index, reply);
    }
    item.response = copyOf(source.bytes, at, end);
    item.ttlMs = response.ttlMs;
    item.isNew = response.status === 201;
    if (item.isNew) item.part.taken++;
    else item.until = promisedUntil(response, this.batch.receivedAt);
  }

  private activate(): void {
    const { batch, known } = this;
    fanOut({
      items: batch.memberships.filter(({ isNew }) => isNew),
      send: ({ name, slot }, done) => {
        name.atHome(op, Kind.sessionActivate, batch.receivedAt, slot);
        this.calls.call(op, RetryOn.shed, done);
      },
      responded: ({ name, slot, first }, reply) => {
        if (reply.response.code !== 0) return this.rejected(first, reply);
        known.activated(name, slot);
      },
      finished: () => {
        const isOver = this.calls.clock.now() - this.acquiredFrom > LIMITS.unconfirmedMs / 2;
        if (isOver) this.fault('shard_unavailable');
        if (this.failure !== undefined || this.responder === undefined) this.undo();
        else this.confirm();
      },
    });
  }

  private confirm(): void {
    const { batch, calls } = this;
    fanOut({
      items: batch.parts.filter(({ taken }) => taken > 0),
      send: (part, done) => {
        part.confirmedFrom = calls.clock.now();
        batch.ofStub(op, Kind.confirm, batch.receivedAt);
        op.claimCount = part.taken;
        calls.callAt(part.slot, op, RetryOn.shed, done);
      },
      responded: (part, reply) => this.confirmed(part, reply),
      finished: () => this.check(),
    });
  }

  private confirmed(part: BatchPart, { response, retried }: Reply): void {
    const code = codeOfWire(response.code);
    if (code === undefined) part.state = 'confirmed';
    else if (code === 'outcome_unknown') part.state = 'unknown';
    else if (code === 'not_held') part.state = retried ? 'toCheck' : 'failed';
    else part.state = SERVICE_ERRORS.includes(code) ? 'unconfirmed' : 'failed';
    if (part.state !== 'confirmed') return;
    // The TTL of the claims begins with the confirm, which was sent at this time or later.
    for (const item of part.items) if (item.isNew) item.until = part.confirmedFrom + item.ttlMs;
  }

  private check(): void {
    const { batch, calls } = this;
    const checks: AtomicItem[] = [];
    const checked = new Set<Membership | undefined>([undefined]);
    for (const item of batch.items) {
      const { part, membership, isNew } = item;
      if (!isNew || (part.state !== 'toCheck' && part.state !== 'confirmed')) continue;
      // All claims of a session in a slot end together with its stub, so checking one is enough.
      if (part.state === 'confirmed' && checked.has(membership)) continue;
      checked.add(membership);
      checks.push(item);
    }
    for (const { part } of checks) if (part.state === 'toCheck') part.state = 'confirmed';
    fanOut({
      items: checks,
      send: (item, done) => {
        item.checkedFrom = calls.clock.now();
        batch.ofClaim(op, Kind.verify, item);
        calls.callAt(item.slot, op, RetryOn.shed, done);
      },
      responded: (item, { response }) => this.checked(item, response),
      finished: () => this.decide(),
    });
  }

  private checked(item: AtomicItem, { code, current, expiresInMs }: OpResponse): void {
    const { part, membership } = item;
    if (code !== 0) {
      if (part.state === 'confirmed') part.state = 'unknown';
      return;
    }
    if (!current) {
      part.state = 'failed';
      return;
    }
    item.until = item.checkedFrom + expiresInMs;
    if (membership !== undefined) membership.until = item.until;
  }

  private decide(): void {
    const parts = this.batch.parts.filter(({ taken }) => taken > 0);
    const isConfirmed = parts.some(({ state }) => state === 'confirmed');
    if (parts.every(({ state }) => state === 'confirmed')) return this.succeed();
    if (parts.some(({ state }) => state === 'failed')) {
      this.fault('shard_unavailable');
      return this.rollBack();
    }
    if (isConfirmed || parts.some(({ state }) => state === 'unknown')) return this.reject('outcome_unknown');
    this.fault('shard_unavailable');
    this.undo();
  }

  private succeed(): void {
    const { batch } = this;
    const out = new ResponseBytes();
    const starts = [0];
    const now = this.calls.clock.now();
    for (const item of batch.items) {
      const response = item.response!;
      const at = out.length;
      out.ensure(response.length);
      out.bytes.set(response, at);
      out.view.setUint32(at + 4, item.index, true);
      out.length += response.length;
      starts.push(out.length);
      const isSessions = item.isNew && item.membership !== undefined;
      const until = isSessions ? item.membership!.until : item.until;
      if (!writeTimes(out, at, until, batch.receivedAt, now)) return this.reject('outcome_unknown');
    }
    this.takeResponder()?.held(out, starts);
  }

  // ---- failure

  private undo(): void {
    const { calls, batch } = this;
    const { clock } = calls;
    fanOut({
      items: batch.parts.filter(({ isSent }) => isSent),
      send: ({ slot }, done) => {
        batch.ofStub(op, Kind.stubEnd, clock.now());
        calls.callAt(slot, op, RetryOn.shed, done);
      },
      responded() {},
      finished: () => this.fail(),
      time: { clock, until: batch.receivedAt + calls.requestTimeoutMs },
    });
  }

  private rollBack(): void {
    const { calls, batch } = this;
    const end = ({ slot }: BatchPart) => ({ slot, item: undefined });
    const release = (item: AtomicItem) => ({ slot: item.slot, item });
    const claims = batch.items.filter(({ isNew }) => isNew);
    fanOut<{ slot: number; item: AtomicItem | undefined }>({
      items: [...batch.parts.map(end), ...claims.map(release)],
      send: ({ slot, item }, done: Done) => {
        if (item === undefined) batch.ofStub(op, Kind.stubEnd, batch.receivedAt);
        else {
          batch.ofClaim(op, Kind.release, item);
          // The end of the stub stops late acquires. A token that was never confirmed stays usable for a retry.
          op.set(KindFlag.sentOnce);
        }
        calls.callAt(slot, op, RetryOn.shed, done);
      },
      responded: (_, { response }) => {
        if (response.code !== 0 && response.code !== CODES.not_held.wire) this.mayHoldClaims = true;
      },
      finished: () => this.fail(),
    });
  }

  /** Records the error response of an item. */
  private rejected(index: number, { response, source, at, end }: Reply): void {
    const code = codeOfWire(response.code) ?? 'internal';
    const rank = SERVICE_ERRORS.includes(code) ? 2 : code === 'lock_held' ? 0 : 1;
    const bytes = copyOf(source.bytes, at, end);
    this.recordFailure({ rank, index, code, response: new ResponseBytes(bytes.buffer, bytes.length) });
  }

  /** Records an error that belongs to no single item. */
  private fault(code: ErrorCode): void {
    this.recordFailure({ rank: 2, index: Infinity, code, response: new ResponseBytes() });
  }

  private recordFailure(failure: Failure): void {
    const { failure: before } = this;
    const isFirst = before === undefined || failure.rank < before.rank;
    if (isFirst || (failure.rank === before.rank && failure.index < before.index)) this.failure = failure;
  }

  private fail(): void {
    const { failure } = this;
    if (failure === undefined) return;
    if (this.mayHoldClaims) return this.reject('outcome_unknown');
    const { rank, index, code, response } = failure;
    if (rank < 2) return this.takeResponder()?.failed(index, response, 0, response.length);
    // Nothing was confirmed. But if a token already held its lock, the client is retrying the batch and
    // should keep retrying.
    const isRetry = this.batch.items.some((item) => item.response !== undefined && !item.isNew);
    if (code !== 'outcome_unknown') return this.reject(code);
    this.reject(isRetry ? 'outcome_unknown' : 'shard_unavailable');
  }

  /** Fails because of one item, before any lock was acquired. */
  private rejectItem(index: number, code: ErrorCode): void {
    const out = new ResponseBytes(new ArrayBuffer(128));
    writeRejection(out, 0, code);
    this.takeResponder()?.failed(index, out, 0, out.length);
  }

  private reject(code: ErrorCode): void {
    this.takeResponder()?.rejected(code);
  }

  private takeResponder(): BatchResponder | undefined {
    const { responder } = this;
    this.responder = undefined;
    return responder;
  }
}
