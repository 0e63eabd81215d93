/**
 * Makes a session wide in one place (docs/internals/sessions.md), so that its acquires there take one op.
 *
 *   sessionGet ─► renew the listed stubs ─► sessionJoin of the whole place ─► renew in all terms, which opens them
 *
 * The second step proves that no lock is lost so far, because the home then forgets which slots are active.
 * Every step may fail or be repeated: the session works as before, and the next keep-alive tries again.
 */
import { Kind } from '../../../platform/op.ts';
import { RetryOn } from '../internal-calls.ts';
import type { SessionContext } from './context.ts';
import { callHome, hasWholePlace, joinPlace, learnSlots, type SlotList } from './home.ts';
import type { SessionName } from './session-name.ts';
import { renewListed, renewTerms } from './stubs.ts';

/** The share of the request timeout for which acquires wait. A term that is down must not block them. */
const WAIT_SHARE = 1 / 8;

export class SessionWidenings {
  private readonly settings: Pick<SessionContext, 'calls' | 'known'>;
  /**
   * By session: the acquires that wait for its widening, or undefined once they have been resumed. Each widening has
   * an open call, so the limit on open requests bounds their number.
   */
  private readonly running = new Map<string, (() => void)[] | undefined>();

  constructor(settings: Pick<SessionContext, 'calls' | 'known'>) {
    this.settings = settings;
  }

  /** Widens the session in the place of `slot`, unless this process is doing that already. */
  start(name: SessionName, slot: number): void {
    const { running } = this;
    const { calls, known } = this.settings;
    if (running.has(name.text) || calls.full(1) || !calls.slots.map.allKnowWideSessions()) return;
    const waiting: (() => void)[] = [];
    const resume = (): void => waiting.splice(0).forEach((then) => then());
    const timer = calls.clock.after(WAIT_SHARE * calls.requestTimeoutMs, () => {
      running.set(name.text, undefined);
      resume();
    });
    running.set(name.text, waiting);
    widen({ calls, known, name, receivedAt: calls.clock.now() }, slot, () => {
      running.delete(name.text);
      timer.cancel();
      resume();
    });
  }

  /** Calls `then` when the session's widening is over. Returns false if there is none to wait for. */
  waitFor(name: SessionName, then: () => void): boolean {
    return this.running.get(name.text)?.push(then) !== undefined;
  }
}

function widen(session: SessionContext, slot: number, finished: () => void): void {
  const { clock, requestTimeoutMs } = session.calls;
  const join = (slots: SlotList): void => {
    if (clock.now() >= session.receivedAt + requestTimeoutMs) return finished();
    if (hasWholePlace(session, slots, slot)) return renewTerms(session, slots, finished);
    joinPlace(session, slot, ({ response }) => {
      const joined = response.code === 0 ? learnSlots(session, response) : undefined;
      // An older home stays narrow.
      if (joined?.wide === undefined) finished();
      else join(joined);
    });
  };
  callHome(session, Kind.sessionGet, RetryOn.unknown, ({ response }) => {
    if (response.code !== 0) return finished();
    renewListed(session, learnSlots(session, response), ({ result }, slots) =>
      result === 'renewed' ? join(slots) : finished(),
    );
  });
}
