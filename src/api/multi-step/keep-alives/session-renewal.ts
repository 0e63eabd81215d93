/**
 * Renews the stubs of a session, given the list of slots from its home. Keep-alives and widenings use it.
 *
 *   renewListed   one op for each slot that the home lists one by one: all slots of a narrow session, and the
 *                 active ones of a wide session, which normally has none
 *   renewWide     one op for each term with pending slots of a wide session (session-cover.ts)
 *
 * A pending slot without a stub is ignored. An active one means that locks are lost, unless the session has
 * been widened since the list was read: its empty stubs may be gone then. So the home is asked again.
 */
import { CODES } from '../../../platform/errors.ts';
import { LIMITS } from '../../../platform/limits.ts';
import { Kind, Op, OpFlag } from '../../../platform/op.ts';
import type { OpResponse } from '../../../protocol/binary/response.ts';
import {
  readSessionSlots,
  readWideSlots,
  type SessionSlot,
  SlotState,
  type WideSlots,
} from '../../../protocol/binary/session-slots.ts';
import { fanOut } from '../fan-out.ts';
import { type InternalCalls, RetryOn } from '../internal-calls.ts';
import type { KnownSessions } from '../known-sessions.ts';
import { cover, StubResults } from './session-cover.ts';
import type { SessionName } from '../session-name.ts';

export interface RenewalSettings {
  readonly calls: InternalCalls;
  readonly known: KnownSessions;
}

const op = new Op();

export class SessionRenewal extends StubResults {
  ttlMs = 0;
  /** undefined: the session is narrow. */
  wide: WideSlots | undefined;
  private listed: readonly SessionSlot[] = [];
  private readonly calls: InternalCalls;
  private readonly known: KnownSessions;
  private readonly name: SessionName;
  private readonly receivedAt: number;

  constructor({ calls, known }: RenewalSettings, name: SessionName, receivedAt: number) {
    super();
    this.calls = calls;
    this.known = known;
    this.name = name;
    this.receivedAt = receivedAt;
  }

  get isComplete(): boolean {
    return !this.isLost && !this.isUnreachable;
  }

  /** Takes the slots from a successful response of the home. */
  read(response: OpResponse): void {
    this.ttlMs = response.ttlMs;
    this.listed = readSessionSlots(response);
    this.wide = readWideSlots(response);
    if (this.wide === undefined || !this.calls.slots.map.allKnowWideSessions())
      this.known.narrowed(this.name);
    else this.known.widened(this.name);
  }

  /** A slot of a place in which the session should be widened; -1 = none. */
  get slotToWiden(): number {
    const { listed, wide } = this;
    if (wide === undefined && listed.length <= LIMITS.narrowSessionSlotsMax) return -1;
    if (!this.calls.slots.map.allKnowWideSessions()) return -1;
    for (let slot = this.nextSlot(0); slot >= 0;) {
      const { first, last } = this.calls.slots.placeAround(slot);
      const inList = listed.filter(({ slot }) => slot >= first && slot <= last).length;
      const count = inList + (wide?.pending.count(first, last) ?? 0);
      if (count > LIMITS.narrowSessionSlotsMax && !this.isOpen(slot)) return slot;
      slot = this.nextSlot(first + LIMITS.slots);
    }
    return -1;
  }

  /** Whether the home lists all slots of the place around `slot`, and no slot as active. */
  isOpen(slot: number): boolean {
    const { first, last } = this.calls.slots.placeAround(slot);
    return (
      slot <= last && this.listed.length === 0 && this.wide?.pending.count(first, last) === last - first + 1
    );
  }

  renewListed(finished: () => void): void {
    const missing = new Set<number>();
    fanOut({
      items: this.listed,
      send: ({ slot }, done) => {
        this.atStub(op);
        this.calls.callAt(slot, op, RetryOn.shed, done);
      },
      responded: ({ slot, state }, { response }) => {
        const hasStub = this.add(response, this.receivedAt);
        if (state !== SlotState.active) return;
        if (!hasStub) missing.add(slot);
        else if (response.code === 0) this.known.activated(this.name, slot);
      },
      finished: () => (missing.size === 0 ? finished() : this.recheck(missing, finished)),
    });
  }

  renewWide(finished: () => void): void {
    const { calls, wide, receivedAt, locks: inListed } = this;
    if (wide === undefined || this.isLost) return finished();
    const mayOpen = calls.slots.map.allKnowWideSessions();
    this.locks = 0;
    cover({
      calls,
      slots: wide.pending.copy(),
      results: this,
      receivedAt,
      fill: (op, slot, isWide) => {
        this.atStub(op);
        if (!isWide) return;
        op.fencingToken = wide.sinceIntactMs;
        if (mayOpen && this.isOpen(slot)) op.flags |= OpFlag.opensPlace;
      },
      finished: () => {
        // A term counts the locks in its active slots too.
        this.locks = Math.max(this.locks, inListed);
        finished();
      },
    });
  }

  private recheck(missing: ReadonlySet<number>, finished: () => void): void {
    this.name.atHome(op, Kind.sessionGet, this.receivedAt);
    op.flags = OpFlag.wide;
    this.calls.call(op, RetryOn.shed, ({ response }) => {
      if (response.code === CODES.session_ended.wire) this.isLost = true;
      else if (response.code !== 0) this.isUnreachable = true;
      else {
        this.wide = readWideSlots(response);
        this.isLost = [...missing].some((slot) => !this.wide?.pending.has(slot));
      }
      finished();
    });
  }

  private nextSlot(from: number): number {
    let next = this.wide?.pending.next(from) ?? -1;
    for (const { slot } of this.listed) if (slot >= from && (next < 0 || slot < next)) next = slot;
    return next;
  }

  private atStub(op: Op): void {
    this.name.atStub(op, Kind.stubRenew, this.receivedAt);
    op.ttlMs = this.ttlMs;
  }
}
