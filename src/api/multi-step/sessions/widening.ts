/**
 * Makes a session wide in one place (docs/internals/sessions.md), so that its acquires there take one op.
 *
 *   sessionGet ─► renew the listed stubs ─► sessionJoin of the whole place ─► renew in all terms, which opens them
 *
 * The second step proves that no lock is lost so far, because the home then forgets which slots are active.
 * Every step may fail or be repeated: the session works as before, and the next keep-alive tries again.
 * A process runs a few widenings at once, and queues the others.
 */
import type { Timer } from '../../../platform/clock.ts';
import { CODES } from '../../../platform/errors.ts';
import { Kind } from '../../../platform/op.ts';
import { RetryOn } from '../internal-calls.ts';
import type { SessionContext } from './context.ts';
import { callHome, hasWholePlace, joinPlace, learnSlots, type SlotList } from './home.ts';
import type { SessionName } from './session-name.ts';
import { renewListed, renewTerms } from './stubs.ts';

/** Each widening writes 56 KiB, so hundreds at once would delay all commits, and the keep-alives with them. */
export const RUNNING_MAX = 16;
/** Beyond this many, a widening runs only if acquires wait for it. */
export const UNAWAITED_MAX = 2;
/** Including the queued ones. Further sessions stay narrow for now. */
const WIDENINGS_MAX = 16_384;
/** The acquires that go ahead of a queued widening. A session with a few more locks is served without it. */
const PASSES_WHILE_QUEUED = 16;
/**
 * A term that is down must not block the acquires, but a widening is also slow if the servers are busy. Thousands
 * of joins would then overwhelm them. So only this many go ahead of a slow widening.
 */
export const PASSES_WHILE_SLOW = 64;
/** Shares of the request timeout: until a running widening is slow, and until no acquire waits any longer. */
const SLOW_SHARE = 1 / 8;
const STUCK_SHARE = 1 / 2;

interface Widening {
  readonly name: SessionName;
  readonly slot: number;
  /** Resumes each acquire that waits, oldest first. They count as open requests. */
  readonly waiting: (() => void)[];
  /** How many more acquires need not wait. It is 0 while some wait. */
  passes: number;
  readonly stuck: Timer;
}

export class SessionWidenings {
  private readonly settings: Pick<SessionContext, 'calls' | 'known'>;
  private readonly bySession = new Map<string, Widening>();
  private readonly queued = new Set<Widening>();
  /** The queued widenings for which acquires have had to wait. They run first. */
  private readonly awaited = new Set<Widening>();

  constructor(settings: Pick<SessionContext, 'calls' | 'known'>) {
    this.settings = settings;
  }

  has(name: SessionName): boolean {
    return this.bySession.has(name.text);
  }

  /** Widens the session in the place of `slot`, unless this process is doing that already. */
  start(name: SessionName, slot: number): void {
    const { bySession } = this;
    const { calls } = this.settings;
    if (bySession.has(name.text) || bySession.size >= WIDENINGS_MAX) return;
    if (calls.full(1)) return;
    const stuck = calls.clock.after(STUCK_SHARE * calls.requestTimeoutMs, () =>
      this.letPass(widening, Infinity),
    );
    const widening: Widening = { name, slot, waiting: [], passes: 0, stuck };
    bySession.set(name.text, widening);
    this.queued.add(widening);
    this.runNext();
    if (this.queued.has(widening)) widening.passes = PASSES_WHILE_QUEUED;
  }

  /** Calls `then` when the acquire may go on. Returns false if it need not wait. */
  waitFor(name: SessionName, then: () => void): boolean {
    const widening = this.bySession.get(name.text);
    if (widening === undefined) return false;
    if (widening.passes > 0) {
      widening.passes--;
      return false;
    }
    if (this.queued.has(widening)) this.awaited.add(widening);
    widening.waiting.push(then);
    this.settings.calls.connections.open++;
    this.runNext();
    return true;
  }

  private runNext(): void {
    const { bySession, queued, awaited } = this;
    const running = bySession.size - queued.size;
    if (running >= (awaited.size > 0 ? RUNNING_MAX : UNAWAITED_MAX)) return;
    const [next] = awaited.size > 0 ? awaited : queued;
    if (next !== undefined) this.run(next);
  }

  private run(widening: Widening): void {
    const { calls, known } = this.settings;
    const { name, slot, stuck } = widening;
    const slow = calls.clock.after(SLOW_SHARE * calls.requestTimeoutMs, () =>
      this.letPass(widening, PASSES_WHILE_SLOW),
    );
    this.queued.delete(widening);
    this.awaited.delete(widening);
    widen({ calls, known, name, receivedAt: calls.clock.now() }, slot, () => {
      this.bySession.delete(name.text);
      slow.cancel();
      stuck.cancel();
      this.runNext();
      this.letPass(widening, Infinity);
    });
  }

  private letPass(widening: Widening, count: number): void {
    const resumed = widening.waiting.splice(0, count);
    widening.passes += count - resumed.length;
    this.settings.calls.connections.open -= resumed.length;
    for (const then of resumed) then();
  }
}

function widen(session: SessionContext, slot: number, finished: () => void): void {
  const { clock, requestTimeoutMs } = session.calls;
  const join = (slots: SlotList): void => {
    if (clock.now() >= session.receivedAt + requestTimeoutMs) return finished();
    if (hasWholePlace(session, slots, slot)) return renewTerms(session, slots, finished);
    joinPlace(session, slot, ({ response }) => {
      const joined = response.code === 0 ? learnSlots(session, response) : undefined;
      if (joined?.wide === undefined) finished();
      else join(joined);
    });
  };
  callHome(session, Kind.sessionGet, RetryOn.unknown, ({ response }) => {
    if (response.code === CODES.session_ended.wire) session.known.forget(session.name);
    if (response.code !== 0) return finished();
    renewListed(session, learnSlots(session, response), ({ result }, slots) =>
      result === 'renewed' ? join(slots) : finished(),
    );
  });
}
