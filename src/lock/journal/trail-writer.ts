/**
 * Writes the entries of the audit trail (trail.ts). Only a service with an audit trail
 * has a writer.
 */
import { LIMITS } from '../../platform/limits.ts';
import { Mode, type Op } from '../../platform/op.ts';
import { ByteWriter } from './codec.ts';
import { type JobChange, writeLatin1 } from './job-records.ts';
import { holdersOf } from '../lock-view.ts';
import { beginsLikeId, hasLostPrincipal } from './session-labels.ts';
import type { Slot } from '../slot.ts';
import { EndReason, RowKind, WithdrawReason } from '../table/row-kinds.ts';
import { sessionIdAt, sessionIdLength } from '../table/stubs.ts';
import { boundRowsOf } from '../transitions.ts';
import {
  type FiringEvent,
  GRANT_UNKNOWN,
  JUST_GRANTED,
  TRAIL_CLOCK_MS,
  TRAIL_VERSION,
  TrailFlag,
  TrailKind,
  TrailMore,
  TrailWhy,
} from './trail.ts';

/**
 * Uncommitted audit entries (8 MiB) at which ops start to queue. Only the end of a huge session or batch
 * produces this many.
 */
const TRAIL_ENTRIES_MAX = 16;

const HEAD_BYTES = 13;
const RECORD_BYTES_MAX =
  64 +
  LIMITS.namespaceBytesMax +
  LIMITS.nameBytesMax +
  LIMITS.ownerBytesMax +
  2 * LIMITS.principalBytesMax +
  LIMITS.tokenBytesMax +
  Math.max(LIMITS.reasonBytesMax, LIMITS.firingKeyBytesMax);

const WITHDRAWN = {
  [WithdrawReason.released]: TrailWhy.released,
  [WithdrawReason.cancelled]: TrailWhy.cancelled,
  [WithdrawReason.timedOut]: TrailWhy.timedOut,
  [WithdrawReason.lost]: TrailWhy.lost,
} as const;

/**
 * Collects the records of one shard. `take` returns the records for the next commit. One effect
 * can end so many claims that their records don't fit into one entry: the remaining records follow
 * with later commits.
 */
export class TrailWriter {
  /** Whether renewals that change nothing are effects too, so that they leave a trace. */
  readonly hasAllRenewals: boolean;
  /** The op that is being decided; undefined: no request causes the current effects. */
  op: Op | undefined;
  private out = newBuffer();
  /** The buffer of the last entry, which the store may still read. */
  private spare = newBuffer();
  /** Full entries that wait for their commits. */
  private readonly full: Uint8Array[] = [];
  /** True if `take` returned a full entry and left later records in `out`. */
  private hasRest = false;

  constructor(hasAllRenewals = false) {
    this.hasAllRenewals = hasAllRenewals;
  }

  /** True if records that did not fit into one entry are waiting, so that a commit is due even without an effect. */
  get isBehind(): boolean {
    return this.full.length > 0 || this.hasRest;
  }

  /** False: no more ops may be decided until some entries have been sent. */
  get hasCapacity(): boolean {
    return this.full.length < TRAIL_ENTRIES_MAX;
  }

  /**
   * Returns the next entry, or undefined if there are no records. The entry stays valid until the
   * call after the next.
   *
   * @param now monotonic ms
   */
  take(wallMs: number, now: number): Uint8Array | undefined {
    let entry = this.full.shift();
    this.hasRest = entry !== undefined && this.out.at > HEAD_BYTES;
    if (entry === undefined) {
      const { out } = this;
      if (out.at === HEAD_BYTES) return undefined;
      entry = out.bytes.subarray(0, out.at);
      this.out = this.spare;
      this.out.at = HEAD_BYTES;
      this.spare = out;
    }
    const head = new ByteWriter(entry, 0);
    head.u8(TRAIL_VERSION);
    head.u32(wallMs);
    head.u32(wallMs / 2 ** 32);
    head.u32(now / TRAIL_CLOCK_MS);
    return entry;
  }

  /** Drops all records, because the term is over. The store may still read the last entry. */
  reset(): void {
    this.full.length = 0;
    this.hasRest = false;
    this.out = newBuffer();
    this.spare = newBuffer();
  }

  // ---- one method for each kind of effect. Its number is the slot's counter; the rows have not changed yet

  granted(slot: Slot, row: number): void {
    if (slot.claims.isPending(row)) this.none(slot);
    else this.write(slot, row, TrailKind.granted, slot.claims.effectiveTtlMs(row));
  }

  queued(slot: Slot, row: number): void {
    this.write(slot, row, TrailKind.queued, slot.claims.effectiveTtlMs(row));
  }

  promoted(slot: Slot, row: number): void {
    this.write(slot, row, TrailKind.granted, slot.claims.effectiveTtlMs(row), TrailWhy.waited);
  }

  renewed(slot: Slot, row: number): void {
    if (slot.claims.kind(row) !== RowKind.claim) this.none(slot);
    else this.write(slot, row, TrailKind.renewed, slot.claims.ttlMs(row));
  }

  /** Unlike the other effects, this one has already changed the row, so the record shows the new mode. */
  downgraded(slot: Slot, row: number): void {
    this.write(slot, row, TrailKind.downgraded, slot.claims.effectiveTtlMs(row));
  }

  ended(slot: Slot, row: number, reason: EndReason): void {
    const { claims } = slot;
    const kind = reason === EndReason.expired ? TrailKind.expired : TrailKind.released;
    if (claims.kind(row) !== RowKind.claim || claims.isPending(row)) this.none(slot);
    else this.write(slot, row, kind, grantedAt(slot, row));
  }

  /** `adminOp` has the principal and the reason of an admin who cancels the wait. */
  withdrawn(slot: Slot, row: number, reason: WithdrawReason, adminOp?: Op): void {
    this.write(slot, row, TrailKind.withdrawn, 0, WITHDRAWN[reason], false, adminOp);
  }

  /** `op` has the principal and the reason of the forced release. */
  cleared(slot: Slot, row: number, onlyThis: boolean, op: Op): void {
    this.writeEach(slot, onlyThis ? [row] : [...holdersOf(slot, row)], (one, unfinished) =>
      this.write(slot, one, TrailKind.forced, grantedAt(slot, one), TrailWhy.none, unfinished, op),
    );
  }

  opened(slot: Slot, row: number): void {
    if (slot.claims.kind(row) !== RowKind.session) this.none(slot);
    else this.write(slot, row, TrailKind.sessionOpened, slot.claims.ttlMs(row));
  }

  /** The claims and waiters that are bound to a stub end with it. */
  closed(slot: Slot, row: number, reason: EndReason): void {
    const { claims } = slot;
    const isExpired = reason === EndReason.expired;
    if (claims.kind(row) === RowKind.session) {
      const why = isExpired ? TrailWhy.expired : TrailWhy.ended;
      this.write(slot, row, TrailKind.sessionEnded, 0, why);
      return;
    }
    const rows = boundRowsOf(slot, row).filter((one) => !claims.isPending(one));
    const ended = isExpired ? TrailKind.expired : TrailKind.released;
    this.writeEach(slot, rows, (one, unfinished) => {
      const isWaiter = claims.kind(one) === RowKind.waiter;
      const kind = isWaiter ? TrailKind.withdrawn : ended;
      this.write(slot, one, kind, isWaiter ? 0 : grantedAt(slot, one), TrailWhy.session, unfinished);
    });
  }

  /** The batch's claims become visible to clients, so they are recorded as granted now. */
  confirmed(slot: Slot, row: number): void {
    this.writeEach(slot, boundRowsOf(slot, row), (one, unfinished) =>
      this.write(slot, one, TrailKind.granted, slot.claims.effectiveTtlMs(one), TrailWhy.none, unfinished),
    );
  }

  firing(slot: Slot, change: Exclude<JobChange, { kind: 'clock' }>, event: FiringEvent): void {
    const { out, op } = this;
    const jobKey = change.kind === 'dropped' ? change.jobKey : change.job.key;
    const { key, owner, attempts } =
      change.kind === 'dropped' ? { ...change, owner: '', attempts: 0 } : change.firing;
    const [principal, by] = event.claim === 0 ? ['', event.principal] : [event.principal, ''];
    // A firing may start, or be lost, during somebody else's request.
    const isOwn = event.why !== TrailWhy.started && event.why !== TrailWhy.firingLost;
    const addressLength = isOwn ? (op?.addressLength ?? 0) : 0;
    out.u8(
      TrailKind.firing | (owner === '' ? 0 : TrailFlag.owner) | (principal === '' ? 0 : TrailFlag.principal),
    );
    out.varint(slot.number);
    out.varint(slot.counter);
    out.u8(
      TrailMore.why |
        TrailMore.reason |
        (by === '' ? 0 : TrailMore.by) |
        (addressLength === 0 ? 0 : TrailMore.address),
    );
    out.varint(event.claim === 0 ? 0 : slot.counter - event.claim);
    out.varint(Math.min(attempts, 0xffff_ffff));
    out.varint(jobKey.length);
    if (owner !== '') out.varint(owner.length);
    if (principal !== '') out.u8(principal.length);
    out.u8(event.why);
    out.varint(key.length);
    if (by !== '') out.u8(by.length);
    if (addressLength > 0) out.u8(addressLength);
    writeLatin1(out, jobKey + owner + principal + key + by);
    if (addressLength > 0) out.copy(op!.addressBytes, op!.addressAt, addressLength);
    this.sealIfFull();
  }

  /** The buffer for the next record. After writing a record directly, call `sealIfFull`. */
  get open(): ByteWriter {
    return this.out;
  }

  /** The effect has no event. */
  none(slot: Slot): void {
    const { out } = this;
    out.u8(TrailKind.none);
    out.varint(slot.number);
    out.varint(slot.counter);
    this.sealIfFull();
  }

  raised(slot: Slot, to: number): void {
    const { out } = this;
    out.u8(TrailKind.raised);
    out.varint(slot.number);
    out.varint(slot.counter);
    out.varint(to);
    this.sealIfFull();
  }

  private writeEach(
    slot: Slot,
    rows: readonly number[],
    write: (row: number, unfinished: boolean) => void,
  ): void {
    if (rows.length === 0) this.none(slot);
    for (let i = 0; i < rows.length; i++) write(rows[i], i < rows.length - 1);
  }

  /** `value`: a TTL, or when the claim was granted. */
  private write(
    slot: Slot,
    row: number,
    kind: TrailKind,
    value: number,
    why: TrailWhy = TrailWhy.none,
    unfinished = false,
    op?: Op,
  ): void {
    const { claims } = slot;
    const { out } = this;
    const ownerLength = claims.ownerLength(row);
    const principalLength = shownPrincipalLength(slot, row);
    const keyLength = claims.keyLength(row);
    const more = this.moreOf(slot, row, kind, why, op);
    out.u8(
      kind |
        (unfinished ? TrailFlag.unfinished : 0) |
        (ownerLength === 0 ? 0 : TrailFlag.owner) |
        (principalLength === 0 ? 0 : TrailFlag.principal),
    );
    out.varint(slot.number);
    out.varint(slot.counter);
    out.u8(more);
    // A waiter gets the number of this effect as its fencing token.
    const isOwnNumber =
      why === TrailWhy.waited || (kind === TrailKind.sessionEnded && looksDamaged(slot, row));
    out.varint(isOwnNumber ? 0 : slot.counter - claims.fencingToken(row));
    out.varint(value);
    out.varint(keyLength);
    if (ownerLength > 0) out.varint(ownerLength);
    if (principalLength > 0) out.u8(principalLength);
    if (more === 0) {
      out.copyWords(claims.arena.view, claims.keyAt(row), keyLength);
      out.copyWords(claims.arena.view, claims.ownerAt(row), ownerLength + principalLength);
    } else this.writeMore(slot, row, more, why, op);
    this.sealIfFull();
  }

  private moreOf(slot: Slot, row: number, kind: TrailKind, why: TrailWhy, op: Op | undefined): number {
    const { claims } = slot;
    return (
      claims.mode(row) |
      (claims.permits(row) === 1 ? 0 : TrailMore.permits) |
      (why === TrailWhy.none ? 0 : TrailMore.why) |
      (claims.stub(row) === 0 ? 0 : TrailMore.session) |
      (op === undefined || op.metadataLength === 0 ? 0 : TrailMore.reason) |
      (op === undefined || op.principalLength === 0 ? 0 : TrailMore.by) |
      (this.hasAddress(kind, why) ? TrailMore.address : 0)
    );
  }

  /** A claim may expire, or be granted to a waiter, during somebody else's request. */
  private hasAddress(kind: TrailKind, why: TrailWhy): boolean {
    const isOwn = kind !== TrailKind.expired && why !== TrailWhy.waited;
    return isOwn && this.op !== undefined && this.op.addressLength > 0;
  }

  private writeMore(slot: Slot, row: number, more: number, why: TrailWhy, op: Op | undefined): void {
    const { claims } = slot;
    const { out } = this;
    const session = claims.stub(row);
    const idLength = sessionIdLength(slot.arena, session);
    if (claims.mode(row) === Mode.semaphore) out.varint(claims.limit(row));
    if (more & TrailMore.permits) out.varint(claims.permits(row));
    if (more & TrailMore.why) out.u8(why);
    if (more & TrailMore.session) out.u8(idLength);
    if (more & TrailMore.reason) out.varint(op!.metadataLength);
    if (more & TrailMore.by) out.u8(op!.principalLength);
    if (more & TrailMore.address) out.u8(this.op!.addressLength);
    out.copyWords(claims.arena.view, claims.keyAt(row), claims.keyLength(row));
    out.copyWords(
      claims.arena.view,
      claims.ownerAt(row),
      claims.ownerLength(row) + shownPrincipalLength(slot, row),
    );
    if (more & TrailMore.session)
      out.copyWords(claims.arena.view, sessionIdAt(slot.arena, session), idLength);
    if (more & TrailMore.reason) out.copy(op!.bytes, op!.metadataAt, op!.metadataLength);
    if (more & TrailMore.by) out.copy(op!.bytes, op!.principalAt, op!.principalLength);
    if (more & TrailMore.address) out.copy(this.op!.addressBytes, this.op!.addressAt, this.op!.addressLength);
  }

  sealIfFull(): void {
    const { out } = this;
    if (out.at < LIMITS.trailEntryBytesMax) return;
    this.full.push(out.bytes.slice(0, out.at));
    out.at = HEAD_BYTES;
  }
}

function newBuffer(): ByteWriter {
  return new ByteWriter(new Uint8Array(LIMITS.trailEntryBytesMax + RECORD_BYTES_MAX), HEAD_BYTES);
}

function shownPrincipalLength({ claims }: Slot, row: number): number {
  return hasLostPrincipal(claims, row) ? 0 : claims.principalLength(row);
}

/** Whether a reader would take the session's labels for damaged ones, unless `back` is 0 (see trail.ts). */
function looksDamaged(slot: Slot, session: number): boolean {
  const { claims } = slot;
  const length = claims.ownerLength(session) + shownPrincipalLength(slot, session);
  return beginsLikeId(claims.bytes, claims.keyAt(session), claims.keyLength(session), length);
}

/** The claim's grant time, encoded as in a record. */
function grantedAt({ claims, servedFrom }: Slot, row: number): number {
  if (claims.fencingToken(row) <= servedFrom) return GRANT_UNKNOWN;
  const at = claims.grantedAt(row);
  return at === 0 ? JUST_GRANTED : at / TRAIL_CLOCK_MS;
}
