/**
 * Renews and ends a wide session in all slots that this worker serves in one shard, with one op. The response
 * names those slots, so the front knows which are left (api/multi-step/sessions/cover.ts).
 *
 *   no deadline ──a renewal links the session's stubs──► deadline ──renewed …──┐
 *        ▲──── it passes: each stub gets the time and a timer, and so expires ◄─┤
 *        ▲──── the session or the term ends ◄───────────────────────────────────┘
 *
 * A renewal searches only the slots that have arrived since the last one. New stubs link themselves
 * (lock/session-binding.ts). A slot that leaves takes the time with it, and an empty stub ends at the next
 * renewal.
 *
 * The home of a wide session doesn't know which slots have stubs, so a missing stub proves nothing. Instead a
 * renewal reports a loss if claims of the session have expired in this worker, or in a slot that has
 * arrived. A session's id may be used again, so only losses count that came after it was last found intact.
 */
import type { EffectWriter } from '../../../lock/journal/effects.ts';
import { apply, forgetExpiry, Outcome } from '../../../lock/machine.ts';
import type { MachineObserver } from '../../../lock/machine-observer.ts';
import { sessionFingerprint } from '../../../lock/table/ended-tokens.ts';
import { latin1 } from '../../../lock/latin1.ts';
import type { Slot } from '../../../lock/slot.ts';
import {
  type SessionDeadline,
  SessionDeadlines,
  type StubName,
} from '../../../lock/session-state/session-deadlines.ts';
import { mayHaveExpired } from '../../../lock/session-state/session-losses.ts';
import { boundCount, findStub, linkStub, unlinkStub } from '../../../lock/table/stubs.ts';
import { viewOf } from '../../../platform/byte-ranges.ts';
import { LIMITS, ttlPadMs } from '../../../platform/limits.ts';
import { Kind, KindFlag, type Op } from '../../../platform/op.ts';
import { SlotSet } from '../../../platform/slot-set.ts';
import { addForced } from '../../../protocol/binary/trailers.ts';
import { OpResponse, type ResponseBytes, writeResponse } from '../../../protocol/binary/response.ts';
import { describeCoverage } from '../../../protocol/binary/session-slots.ts';
import type { OwnedSlot } from '../../term/owned-slot.ts';
import type { Expiry } from './expiry.ts';
import { NOT_SERVED, type ServedSlots } from './served-slots.ts';

/** The deadlines that are passed on to their stubs in one tick. Each costs up to a millisecond. */
const LAPSES_PER_TICK = 4;

interface Registry {
  readonly served: ServedSlots;
  readonly announcements: number;
  readonly servedAt: number;
  readonly restarts: { dropOldTimes(): void };
}

interface OpenRound {
  readonly effects: EffectWriter;
  readonly responses: ResponseBytes;
  readonly renewedDeadlines: SessionDeadline[];
  readonly lostSessions: Map<string, number>;
  hasCapacity(): boolean;
}

/** The shard in which an op is decided. */
export interface DecidingShard {
  readonly index: number;
  readonly observer: MachineObserver & { readonly round: OpenRound; now: number };
  slotChanged(owned: OwnedSlot): void;
}

/** The slots that the worker serves in a shard, as of an announcement. */
interface ShardSlots {
  readonly announcement: number;
  readonly numbers: readonly number[];
  readonly set: SlotSet;
}

const outcome = new Outcome();
const response = new OpResponse();

export class WideSessions {
  readonly deadlines = new SessionDeadlines();
  private readonly registry: Registry;
  private readonly served: ServedSlots;
  private readonly expiry: Expiry;
  private readonly requestTimeoutMs: number;
  private readonly byShard: (ShardSlots | undefined)[] = [];
  private lapses = 0;
  private lapsedAt = 0;

  constructor(registry: Registry, expiry: Expiry, requestTimeoutMs: number) {
    this.registry = registry;
    this.served = registry.served;
    this.expiry = expiry;
    this.requestTimeoutMs = requestTimeoutMs;
    expiry.onDeadline = (id, now) => this.timerFired(id, now);
  }

  /** Decides a stubRenew or stubEnd that has the flag `wholeTerm`. Returns the offset of its response in the round. */
  decide(op: Op, shard: DecidingShard, now: number): number {
    shard.observer.now = now;
    this.registry.restarts.dropOldTimes();
    const slots = op.kind === Kind.stubEnd ? this.end(op, shard, now) : this.renew(op, shard, now);
    const deadline = this.deadlines.find(shard.index, nameOf(op));
    describeCoverage(response, { slots, locks: deadline?.locks ?? 0 });
    response.id = op.id;
    const { responses } = shard.observer.round;
    const start = writeResponse(responses, response);
    if (op.kind === Kind.stubRenew && op.has(KindFlag.wantsForced) && deadline !== undefined)
      addForced(responses, start, this.forcedOf(deadline, now));
    return start;
  }

  /**
   * Call for an op on a single stub. It may have been sent to end the session, or to promise more
   * time than a new stub would get from the deadline.
   */
  close(op: Op, shard: number): void {
    const deadline = this.deadlines.byId.size === 0 ? undefined : this.deadlines.find(shard, nameOf(op));
    if (deadline !== undefined) deadline.openFrom = -1;
  }

  /** Starts the TTL of a renewal whose round has succeeded, like `arm` in lock/table/rows.ts. */
  arm(deadline: SessionDeadline, sentAt: number, returnedAt: number): void {
    deadline.promisedUntil = sentAt + deadline.ttlMs;
    if (--deadline.armings > 0) return;
    deadline.freeAt = returnedAt + deadline.ttlMs + ttlPadMs(deadline.ttlMs);
    if (!deadline.hasTimer) this.setTimer(deadline, deadline.freeAt);
  }

  /** The slot goes to another term, so later renewals must not extend its stubs. */
  slotLeaves({ arena, tableIndex }: Slot): void {
    if (this.deadlines.byId.size === 0) return;
    for (const stub of arena.rowsOf(arena.stubRegionOf(tableIndex))) unlinkStub(arena, stub);
  }

  /** The links stay in the term's slots, which drop them with their other times. */
  termEnded(shard: number): void {
    for (const deadline of this.deadlines.byId.values())
      if (deadline.shard === shard) this.deadlines.remove(deadline);
  }

  /** Returns the slots that are renewed, or undefined if the session has ended or lost claims. */
  private renew(op: Op, shard: DecidingShard, now: number): SlotSet | undefined {
    const { deadlines } = this;
    const name = nameOf(op);
    const key = latin1(op.bytes, op.keyAt, op.keyLength);
    // The session's end has overtaken this renewal, which must not open the place again.
    if (deadlines.ends.hasSince(key, op.earliestReceivedAt)) return undefined;
    if (deadlines.losses.hasSince(key, intactAtOf(op))) return undefined;
    const found = deadlines.find(shard.index, name);
    const hasLapsed = found !== undefined && found.freeAt <= now;
    if (hasLapsed) this.lapse(found);
    const deadline = found === undefined || hasLapsed ? deadlines.add(shard.index, name) : found;
    if (deadline.ttlMs !== op.ttlMs) deadline.linkedUpTo = 0;
    deadline.ttlMs = op.ttlMs;
    deadline.freeAt = Infinity;
    deadline.armings++;
    shard.observer.round.renewedDeadlines.push(deadline);
    const covered = this.linkStubs(deadline, op, shard, now);
    const isOpen = covered !== undefined && op.has(KindFlag.opensPlace);
    deadline.openFrom = isOpen ? op.slot - (op.slot % LIMITS.slots) : -1;
    if (isOpen) this.endEmptyStubs(deadline, now);
    if (covered === undefined) shard.observer.round.lostSessions.set(key, now);
    return covered;
  }

  /** Returns the slots whose stubs are linked now, or undefined if the session has lost claims. */
  private linkStubs(
    deadline: SessionDeadline,
    op: Op,
    shard: DecidingShard,
    now: number,
  ): SlotSet | undefined {
    const { served } = this;
    const { announcement, numbers, set } = this.slotsOf(shard.index);
    if (deadline.linkedUpTo === announcement) return set;
    const { linkedUpTo } = deadline;
    const arrived =
      linkedUpTo === 0
        ? numbers
        : numbers.filter((number) => served.shardSeenBy(number, linkedUpTo) === NOT_SERVED);
    const withLoss = this.withStoredLoss(arrived, op);
    // No lock expires within a TTL of a renewal, so a loss is then that of an earlier session with this id.
    if (
      now >= intactAtOf(op) + op.ttlMs &&
      (withLoss.length > 0 || this.hadRecentEnd(arrived, deadline, op, now))
    )
      return undefined;
    if (!this.forgetLosses(withLoss, op, shard)) return new SlotSet();
    for (const number of served.withStub(arrived, deadline)) {
      const arena = served.arenas[number]!;
      const stub = this.stubIn(number, deadline);
      const owned = served.owned[number]!;
      const { slot } = owned;
      if (!slot.isOpenTo(stub, op)) continue;
      if (slot.freeAt(stub) <= now) {
        if (boundCount(arena, stub) > 0) return undefined;
        continue;
      }
      // The stub is left from an earlier session with this id. A takeover would restart the wrong TTL.
      if (slot.ttlMs(stub) !== op.ttlMs) {
        if (!this.applyTo(owned, op, shard, now)) return slotsBelow(numbers, number);
        shard.observer.needsArming(slot, stub);
      }
      linkStub(arena, stub, number, deadline);
      if (boundCount(arena, stub) === 0) deadline.emptied.add(number);
      if (slot.losses?.forced.has(stub)) deadline.forcedIn.add(number);
    }
    deadline.linkedUpTo = announcement;
    return set;
  }

  private withStoredLoss(slots: readonly number[], { bytes, keyAt, keyLength }: Op): OwnedSlot[] {
    const fingerprint = sessionFingerprint(bytes, keyAt, keyLength);
    if (!mayHaveExpired(fingerprint)) return [];
    const owned = slots.map((number) => this.served.owned[number]!);
    return owned.filter(({ slot }) => slot.losses?.expired.includes(fingerprint));
  }

  /** Returns false if the round is full. */
  private forgetLosses(
    slots: readonly OwnedSlot[],
    op: Op,
    { observer, slotChanged }: DecidingShard,
  ): boolean {
    for (const owned of slots) {
      if (!observer.round.hasCapacity()) return false;
      forgetExpiry(owned.slot, op, observer.round.effects);
      slotChanged(owned);
    }
    return true;
  }

  private forcedOf(deadline: SessionDeadline, now: number): number[] {
    return [...deadline.forcedIn].flatMap((number) => {
      const stub = this.linkedStubIn(number, deadline);
      const forced = this.served.owned[number]?.slot.losses?.forcedOf(stub, now) ?? [];
      if (forced.length === 0) deadline.forcedIn.delete(number);
      return forced;
    });
  }

  /**
   * Finds a loss that the slot has not stored, as in data from before 0.12.0, by its ended stub. Loading a slot makes
   * its ended stubs look recent, so they may also be those of an earlier session with the same id.
   */
  private hadRecentEnd(arrived: readonly number[], deadline: SessionDeadline, op: Op, now: number): boolean {
    const { served } = this;
    const { view, keyLength } = deadline;
    // The slots forget ended stubs after this time, and the worker has its own record of later losses.
    const isRemembered = now - this.registry.servedAt <= 2 * this.requestTimeoutMs;
    if (!isRemembered) return false;
    return arrived.some(
      (number) =>
        served.arenas[number]!.ended!.has(served.tableOf(number), 0, view, 0, keyLength, now) &&
        // A slot creates no stub while it remembers the last one, so that end is older than it looks.
        this.stubIn(number, deadline) === 0 &&
        !served.owned[number]!.slot.wasStubReleased(op.bytes, op.keyAt, op.keyLength),
    );
  }

  /** Lets the stubs without locks expire now. An acquire creates them again. */
  private endEmptyStubs(deadline: SessionDeadline, now: number): void {
    /** Their stubs are still needed to report forced claims. */
    const reporting: number[] = [];
    for (const number of deadline.emptied) {
      const stub = this.linkedStubIn(number, deadline);
      if (stub === 0) continue;
      const { slot } = this.served.owned[number]!;
      if (boundCount(slot.arena, stub) > 0) continue;
      if ((slot.losses?.forcedOf(stub, now).length ?? 0) > 0) {
        reporting.push(number);
        continue;
      }
      // The commit of its own renewal would revive the stub, without a link.
      if (slot.awaitsCommit(stub)) return;
      unlinkStub(slot.arena, stub);
      slot.setFreeAt(stub, now);
      this.expiry.schedule(slot.arena, stub, now);
    }
    deadline.emptied.clear();
    for (const number of reporting) deadline.emptied.add(number);
  }

  /** Returns the slots that have no stub of the session any more. */
  private end(op: Op, shard: DecidingShard, now: number): SlotSet {
    const name = nameOf(op);
    const deadline = this.deadlines.find(shard.index, name);
    const { numbers, set } = this.slotsOf(shard.index);
    this.deadlines.ends.record(latin1(op.bytes, op.keyAt, op.keyLength), now);
    if (deadline !== undefined) deadline.openFrom = -1;
    for (const number of this.served.withStub(numbers, name))
      if (!this.applyTo(this.served.owned[number]!, op, shard, now)) return slotsBelow(numbers, number);
    if (deadline !== undefined) this.deadlines.remove(deadline);
    return set;
  }

  /** Decides the op for the stub in one slot. Returns false if the round is full. */
  private applyTo(owned: OwnedSlot, op: Op, { observer, slotChanged }: DecidingShard, now: number): boolean {
    const { effects } = observer.round;
    if (!observer.round.hasCapacity()) return false;
    effects.begins(op);
    apply(owned.slot, op, now, effects, outcome, observer);
    effects.begins(undefined);
    if (outcome.changed) slotChanged(owned);
    return true;
  }

  private timerFired(id: number, now: number): void {
    const deadline = this.deadlines.byId.get(id);
    if (deadline === undefined) return;
    deadline.hasTimer = false;
    if (deadline.freeAt === Infinity) return;
    if (deadline.freeAt > now) return this.setTimer(deadline, deadline.freeAt);
    this.lapses = now === this.lapsedAt ? this.lapses + 1 : 1;
    this.lapsedAt = now;
    if (this.lapses > LAPSES_PER_TICK) this.setTimer(deadline, now + LIMITS.workerTickMs);
    else this.lapse(deadline);
  }

  private setTimer(deadline: SessionDeadline, at: number): void {
    deadline.hasTimer = true;
    this.expiry.scheduleDeadline(deadline.id, at);
  }

  private lapse(deadline: SessionDeadline): void {
    for (const number of this.served.withStub(this.slotsOf(deadline.shard).numbers, deadline)) {
      const stub = this.linkedStubIn(number, deadline);
      if (stub === 0) continue;
      const arena = this.served.arenas[number]!;
      unlinkStub(arena, stub);
      const freeAt = arena.freeAt(stub - arena.base);
      if (freeAt !== Infinity) this.expiry.schedule(arena, stub, freeAt);
    }
    this.deadlines.remove(deadline);
  }

  private stubIn(number: number, { view, at, keyLength }: StubName): number {
    const arena = this.served.arenas[number];
    return arena === undefined ? 0 : findStub(arena, this.served.tableOf(number), view, at, keyLength);
  }

  private linkedStubIn(number: number, deadline: SessionDeadline): number {
    const stub = this.stubIn(number, deadline);
    const arena = this.served.arenas[number]!;
    return stub !== 0 && arena.deadlineOf(stub - arena.base) === deadline ? stub : 0;
  }

  private slotsOf(shard: number): ShardSlots {
    const announcement = this.registry.announcements;
    const known = this.byShard[shard];
    if (known?.announcement === announcement) return known;
    const set = new SlotSet();
    for (let slot = 0; slot < this.served.arenas.length; slot++)
      if (this.served.shardOf(slot) === shard) set.add(slot);
    return (this.byShard[shard] = { announcement, numbers: [...set], set });
  }
}

/** In the record of an op on a stub, the principal directly follows the key. */
function nameOf({ bytes, keyAt, keyLength, principalLength }: Op): StubName {
  return { view: viewOf(bytes), at: keyAt, keyLength, principalLength };
}

/** Until this time the session had lost no lock, and its stubs were renewed after it. */
function intactAtOf(renewal: Op): number {
  return renewal.earliestReceivedAt - renewal.sinceIntactMs;
}

function slotsBelow(numbers: readonly number[], end: number): SlotSet {
  const set = new SlotSet();
  for (const number of numbers) if (number < end) set.add(number);
  return set;
}
