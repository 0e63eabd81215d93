/**
 * Ends a session.
 *
 *   sessionGet ─► sessionEnd: the session is over ─► stubEnd in all its slots
 *
 * The slots are read first, because nobody reports them again if the response to sessionEnd is lost. The client gets
 * its response when the stubs have ended or its time is up; the calls continue for one more timeout. If this process
 * dies in between, the remaining stubs expire by their TTL.
 */
import { CODES } from '../../../platform/errors.ts';
import { Kind, Op } from '../../../platform/op.ts';
import { fanOut } from '../fan-out.ts';
import { RetryOn } from '../internal-calls.ts';
import type { SessionContext } from './context.ts';
import { cover } from './cover.ts';
import { allSlotsOf, callHome, readSlots, type SlotList } from './home.ts';
import type { SessionRequest } from './request.ts';

const op = new Op();

export function endSession(request: SessionRequest): void {
  callHome(request, Kind.sessionGet, RetryOn.shed, (got) => {
    if (got.response.code !== 0) return request.pass(got);
    const before = readSlots(got.response);
    callHome(request, Kind.sessionEnd, RetryOn.shed, (ended) => {
      const isGone = ended.response.code === CODES.session_ended.wire;
      if (ended.response.code !== 0 && !isGone) return request.pass(ended);
      // If no attempt had an unknown outcome, something else ended the session.
      if (isGone && !ended.retried) return request.reject('session_ended');
      const slots = isGone ? before : readSlots(ended.response);
      // Even if they are shed: nobody could retry them, and a session ends only once.
      request.admitStubs(slots, () => endStubs(request, slots, () => request.ended()));
    });
  });
}

/**
 * Ends a session that has lost some of its claims. Its other stubs are left to expire on their own, because
 * a claim may have been acquired on them since, with a longer guarantee than the lost claims.
 */
export function endAfterLoss(request: SessionRequest): void {
  callHome(request, Kind.sessionEnd, RetryOn.shed, () => request.reject('session_ended'));
}

/** Calls `respond` when all stubs have ended, and also before that if the request's time is up. */
function endStubs(session: SessionContext, list: SlotList, respond: () => void): void {
  const { calls, known, name } = session;
  const { clock } = calls;
  const now = clock.now();
  const timer = clock.after(Math.max(0, session.receivedAt + calls.requestTimeoutMs - now), respond);
  const finished = (): void => {
    timer.cancel();
    respond();
  };
  const slots = allSlotsOf(list);
  const fill = (op: Op): void => name.atStub(op, Kind.stubEnd, clock.now());
  known.forget(name);
  if (list.wide !== undefined) return cover({ calls, slots, receivedAt: now, fill, finished });
  fanOut({
    items: [...slots],
    send: (slot, done) => {
      fill(op);
      calls.callAt(slot, op, RetryOn.shed, done);
    },
    responded() {},
    finished,
  });
}
