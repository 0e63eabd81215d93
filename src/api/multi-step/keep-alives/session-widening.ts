/**
 * Makes a session wide in one place (docs/internals/sessions.md), so that its acquires there take one op.
 *
 *   sessionGet ─► renew the listed stubs ─► sessionJoin of the whole place ─► renew in all terms, which opens them
 *
 * The second step proves that no lock is lost so far, because the home then forgets which slots are active.
 * Every step may fail or be repeated: the session works as before, and the next keep-alive tries again.
 */
import type { Timer } from '../../../platform/clock.ts';
import { Kind, Op, OpFlag } from '../../../platform/op.ts';
import { RetryOn } from '../internal-calls.ts';
import type { SessionName } from '../session-name.ts';
import { type RenewalSettings, SessionRenewal } from './session-renewal.ts';

/** The share of the request timeout for which acquires wait. A term that is down must not block them. */
const WAIT_SHARE = 1 / 8;

const op = new Op();

interface Widening {
  readonly name: SessionName;
  readonly slot: number;
  readonly receivedAt: number;
  readonly renewal: SessionRenewal;
  readonly timer: Timer;
  /** undefined once they have been resumed. */
  waiting: (() => void)[] | undefined;
}

export class SessionWidenings {
  private readonly settings: RenewalSettings;
  /** By session. Each has an open call, so the limit on open requests bounds their number. */
  private readonly running = new Map<string, Widening>();

  constructor(settings: RenewalSettings) {
    this.settings = settings;
  }

  /** Widens the session in the place of `slot`, unless this process is doing that already. */
  start(name: SessionName, slot: number): void {
    const { calls } = this.settings;
    if (this.running.has(name.text) || calls.full(1) || !calls.slots.map.allKnowWideSessions()) return;
    const receivedAt = calls.clock.now();
    const renewal = new SessionRenewal(this.settings, name, receivedAt);
    const timer = calls.clock.after(WAIT_SHARE * calls.requestTimeoutMs, () => resume(widening));
    const widening: Widening = { name, slot, receivedAt, renewal, timer, waiting: [] };
    this.running.set(name.text, widening);
    this.atHome(widening, Kind.sessionGet, () => renewal.renewListed(() => this.join(widening)));
  }

  /** Calls `then` when the session's widening is over. Returns false if there is none to wait for. */
  waitFor(name: SessionName, then: () => void): boolean {
    return this.running.get(name.text)?.waiting?.push(then) !== undefined;
  }

  private join(widening: Widening): void {
    const { renewal, slot, receivedAt } = widening;
    const { clock, requestTimeoutMs } = this.settings.calls;
    if (!renewal.isComplete || clock.now() >= receivedAt + requestTimeoutMs) return this.finish(widening);
    if (renewal.isOpen(slot)) return renewal.renewWide(() => this.finish(widening));
    // It takes several ops if the journal entry is nearly full. An older home stays narrow.
    this.atHome(widening, Kind.sessionJoin, () =>
      renewal.wide === undefined ? this.finish(widening) : this.join(widening),
    );
  }

  private atHome(widening: Widening, kind: number, succeeded: () => void): void {
    const { calls } = this.settings;
    widening.name.atHome(op, kind, widening.receivedAt, calls.slots.placeAround(widening.slot).last);
    op.flags = OpFlag.wide;
    calls.call(op, RetryOn.unknown, ({ response }) => {
      if (response.code !== 0) return this.finish(widening);
      widening.renewal.read(response);
      succeeded();
    });
  }

  private finish(widening: Widening): void {
    this.running.delete(widening.name.text);
    widening.timer.cancel();
    resume(widening);
  }
}

function resume(widening: Widening): void {
  const { waiting = [] } = widening;
  widening.waiting = undefined;
  for (const then of waiting) then();
}
