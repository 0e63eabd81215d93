/**
 * One keep-alive of a session. spec/sessions.qnt models these states.
 *
 *                                 ┌──────────────── narrow ─────────────────┐
 *                                 │                                         ▼
 *   readingHome ──► renewingListed ──► renewingTerms ──► extendingHome ──► renewed
 *        └────────────────┴──────────────────┴─────────────────┴─────────► lost, or unreachable
 *
 *   readingHome     gets the list of slots. This extends a narrow session, but not a wide one
 *   renewingListed  one op for each slot that the home lists one by one, once admission has room for them
 *   renewingTerms   one op for each term, even if a listed slot was unreachable
 *   extendingHome   only if all stubs were renewed, because a wide session must not outlive them
 *
 * If this process dies in between, some stubs are renewed, and the client relies on its last response.
 */
import { CODES } from '../../../platform/errors.ts';
import { Kind } from '../../../platform/op.ts';
import { promisedUntil } from '../claim-times.ts';
import { type Reply, RetryOn } from '../internal-calls.ts';
import type { SessionContext } from './context.ts';
import { callHome, extendHome, learnSlots, type SlotList } from './home.ts';
import { combine, type Renewal, UNREACHABLE } from './renewal.ts';
import type { SessionRequest } from './request.ts';
import { renewListed, renewTerms } from './stubs.ts';

/** `until` is the earliest expiry of whatever was reached, on this process's clock. */
export type KeepAliveResult =
  | {
      readonly state: 'renewed';
      readonly slots: SlotList;
      readonly until: number;
      readonly locks: number;
      readonly forced: readonly number[];
    }
  | { readonly state: 'lost'; readonly what: 'home' | 'stubs' }
  | { readonly state: 'unreachable'; readonly slots: SlotList; readonly until: number }
  // Not even the list was read. The reply is valid only during the callback.
  | { readonly state: 'unreachable'; readonly rejection: Reply };

/** What the steps so far have found. */
interface Progress {
  readonly slots: SlotList;
  readonly homeUntil: number;
  readonly stubs: Renewal;
}

type State =
  | { readonly state: 'readingHome' }
  | { readonly state: 'renewingListed' | 'renewingTerms' | 'extendingHome'; readonly progress: Progress }
  | KeepAliveResult;

export function keepAlive(session: SessionRequest, done: (result: KeepAliveResult) => void): void {
  const { receivedAt } = session;
  const enter = (next: State): void => {
    switch (next.state) {
      case 'readingHome':
        return callHome(session, Kind.sessionRenew, RetryOn.unknown, (reply) =>
          enter(afterHome(session, reply)),
        );
      case 'renewingListed':
        return session.admitStubs(next.progress.slots, (isAdmitted) => {
          const { progress } = next;
          if (!isAdmitted)
            return enter(resultOf({ ...progress, stubs: combine(progress.stubs, UNREACHABLE) }));
          renewListed(session, progress.slots, (listed, slots) =>
            enter(afterListed(progress, listed, slots)),
          );
        });
      case 'renewingTerms':
        return renewTerms(session, next.progress.slots, (terms) => enter(afterTerms(next.progress, terms)));
      case 'extendingHome':
        return extendHome(session, (reply) => enter(afterExtension(next.progress, reply, receivedAt)));
      default:
        return done(next);
    }
  };
  enter({ state: 'readingHome' });
}

function afterHome(session: SessionContext, reply: Reply): State {
  const { response } = reply;
  if (response.code === CODES.session_ended.wire) return { state: 'lost', what: 'home' };
  if (response.code !== 0) return { state: 'unreachable', rejection: reply };
  const slots = learnSlots(session, response);
  const homeUntil = promisedUntil(response, session.receivedAt);
  // Stubs are renewed from now on, and so are those in slots that join after the list was read.
  const until = session.receivedAt + response.waitedMs + slots.ttlMs;
  return {
    state: 'renewingListed',
    progress: { slots, homeUntil, stubs: { result: 'renewed', until, locks: 0, forced: [] } },
  };
}

function afterListed({ homeUntil, stubs }: Progress, listed: Renewal, slots: SlotList): State {
  const progress = { slots, homeUntil, stubs: combine(stubs, listed) };
  if (slots.wide === undefined || listed.result === 'lost') return resultOf(progress);
  return { state: 'renewingTerms', progress };
}

function afterTerms({ slots, homeUntil, stubs: listed }: Progress, terms: Renewal): State {
  if (listed.result !== 'renewed' || terms.result !== 'renewed')
    return resultOf({ slots, homeUntil, stubs: combine(listed, terms) });
  const until = Math.min(listed.until, terms.until);
  // A term counts the locks in its listed slots too.
  const locks = Math.max(listed.locks, terms.locks);
  return {
    state: 'extendingHome',
    progress: {
      slots,
      homeUntil,
      stubs: { result: 'renewed', until, locks, forced: [...listed.forced, ...terms.forced] },
    },
  };
}

function afterExtension({ slots, stubs }: Progress, { response }: Reply, receivedAt: number): State {
  if (response.code === CODES.session_ended.wire) return { state: 'lost', what: 'home' };
  if (response.code !== 0)
    return resultOf({ slots, homeUntil: Infinity, stubs: combine(stubs, UNREACHABLE) });
  return resultOf({ slots, homeUntil: promisedUntil(response, receivedAt), stubs });
}

function resultOf({ slots, homeUntil, stubs }: Progress): KeepAliveResult {
  if (stubs.result === 'lost') return { state: 'lost', what: 'stubs' };
  const until = Math.min(homeUntil, stubs.until);
  if (stubs.result === 'unreachable') return { state: 'unreachable', slots, until };
  return { state: 'renewed', slots, until, locks: stubs.locks, forced: stubs.forced };
}
