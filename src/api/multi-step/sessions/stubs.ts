/** Renews the stubs in the slots that a session's home has listed. Keep-alives and widenings take these steps. */
import { CODES } from '../../../platform/errors.ts';
import { Kind, KindFlag, Op } from '../../../platform/op.ts';
import { readWideSlots, SlotState } from '../../../protocol/binary/session-slots.ts';
import { fanOut } from '../fan-out.ts';
import { RetryOn } from '../internal-calls.ts';
import type { SessionContext } from './context.ts';
import { cover } from './cover.ts';
import { callHome, hasWholePlace, type SlotList } from './home.ts';
import { combine, LOST, NO_STUBS, type Renewal, renewalOfStub, UNREACHABLE } from './renewal.ts';

const op = new Op();

/**
 * Sends one op to each slot in `slots.listed`. A pending slot without a stub is ignored. An active one means that
 * locks are lost, unless the session has been widened since: its empty stubs may be gone then. So the home is asked
 * again, and `done` gets the newer list.
 */
export function renewListed(
  session: SessionContext,
  slots: SlotList,
  done: (renewal: Renewal, slots: SlotList) => void,
): void {
  const { calls, known, name, receivedAt } = session;
  const missing: number[] = [];
  let renewal = NO_STUBS;
  const recheck = (): void =>
    callHome(session, Kind.sessionGet, RetryOn.shed, ({ response }) => {
      if (response.code === CODES.session_ended.wire) return done(LOST, slots);
      if (response.code !== 0) return done(combine(renewal, UNREACHABLE), slots);
      const wide = readWideSlots(response);
      done(missing.every((slot) => wide?.pending.has(slot)) ? renewal : LOST, { ...slots, wide });
    });
  fanOut({
    items: slots.listed,
    send: ({ slot }, responded) => {
      fillRenewal(op, session, slots);
      calls.callAt(slot, op, RetryOn.shed, responded);
    },
    responded: ({ slot, state }, reply) => {
      const { response } = reply;
      renewal = combine(renewal, renewalOfStub(reply, receivedAt));
      if (state !== SlotState.active) return;
      if (response.code === CODES.session_ended.wire) missing.push(slot);
      else if (response.code === 0) known.activated(name, slot);
    },
    finished: () => (missing.length === 0 ? done(renewal, slots) : recheck()),
  });
}

/** Sends one op to each term that has pending slots of a wide session. */
export function renewTerms(session: SessionContext, slots: SlotList, done: (renewal: Renewal) => void): void {
  const { calls, receivedAt } = session;
  const { pending, sinceIntactMs } = slots.wide!;
  cover({
    calls,
    slots: pending.copy(),
    receivedAt,
    fill: (op, slot) => {
      fillRenewal(op, session, slots);
      op.sinceIntactMs = sinceIntactMs;
      if (hasWholePlace(session, slots, slot)) op.set(KindFlag.opensPlace);
    },
    finished: done,
  });
}

function fillRenewal(op: Op, { name, receivedAt }: SessionContext, { ttlMs }: SlotList): void {
  name.atStub(op, Kind.stubRenew, receivedAt);
  op.ttlMs = ttlMs;
  op.set(KindFlag.wantsForced);
}
