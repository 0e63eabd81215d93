/** Manages what a client holds: one timer for all deadlines, and indexes for events. */
import { type Entry, Heap } from '../collections/heap.ts';
import { TokenIndex } from '../collections/token-index.ts';
import { Contended, type ContendedHolder } from '../contention/contended.ts';
import { LongQueues } from '../contention/long-queues.ts';
import type { OpResponse } from '../protocol/response.ts';
import {
  Connection,
  type ConnectionEvents,
  type Connections,
  type ConnectionSettings,
} from '../transport/connection.ts';
import { DirectConnections } from '../direct.ts';
import type { LossReason } from '../errors.ts';
import type { Host } from '../transport/host.ts';
import type { Link } from '../transport/link.ts';
import { type Closable, type CloseOptions, Closing } from './closing.ts';
import { PendingTtls } from './pending-ttls.ts';
import { CLOCK_CHECK_MS, NAME_CHARACTERS_MAX } from '../limits.ts';
import { inNoRequest } from '../no-request.ts';
import { textOf } from '../options.ts';
import type { Timer } from '../timers.ts';
import { CONTENDED, EXPIRED } from '../protocol/wire.ts';

/** Ordered by status number, starting at EXPIRED. */
const LOSSES: readonly LossReason[] = ['expired', 'forced', 'session_ended'];

/** Calls the program's listeners. */
interface Notifier {
  notify(): void;
}

/** What the keeper needs of a `Claim`. */
export interface Kept extends Closable, ContendedHolder {
  readonly due: Entry<Kept>;
  /** Called at the scheduled time. It must schedule a later one, or end the claim. */
  act(now: number): void;
  linked(): void;
}

export class Keeper implements ConnectionEvents {
  readonly host: Host;
  readonly connection: Connections;
  /** How long a call may take, in milliseconds. */
  readonly timeoutMs: number;
  readonly byToken = new TokenIndex<Kept>();
  readonly contended = new Contended();
  readonly longQueues: LongQueues;
  readonly pendingTtls = new PendingTtls((token) => this.byToken.get(token).length > 0);
  closing: Closing | undefined;
  /** The claims of the running firings. */
  readonly firings = new Set<Closable>();
  /** The released claims whose keep or outcome has no response yet. Nothing makes up for its failure. */
  readonly recording = new Set<Closable>();
  /** `@eu-west:`, or empty. */
  readonly #prefix: string;
  readonly #schedule = new Heap<Kept>();
  readonly #toNotify = new Set<Notifier>();
  #timer: Timer | undefined;
  #timerAt = Infinity;

  constructor(host: Host, settings: ConnectionSettings, timeoutMs: number, place: string) {
    this.host = host;
    this.connection = new (settings.isDirect ? DirectConnections : Connection)(host, settings, this);
    this.longQueues = new LongQueues(host, this.connection);
    this.timeoutMs = timeoutMs;
    this.#prefix = place && `@${place}:`;
  }

  /** Returns the full name of a lock: with the place of the client, unless it names a place itself. */
  nameOf(name: string): string {
    textOf('the name of a lock', name, NAME_CHARACTERS_MAX);
    return !this.#prefix || /^(@|$)/.test(name) ? name : this.#prefix + name;
  }

  isNeeded(): boolean {
    return this.byToken.size > 0 && !this.closing?.isGraceOver;
  }

  /** Returns the claim's serial number. */
  add(claim: Kept): number {
    this.connection.count?.(claim.name, 1);
    if (claim.isFiring) this.firings.add(claim);
    return this.byToken.add(claim);
  }

  schedule({ due }: Kept, at: number): void {
    this.#schedule.set(due, at);
    if (at < this.#timerAt) this.#arm();
  }

  drop(claim: Kept): void {
    this.#schedule.delete(claim.due);
    this.byToken.delete(claim);
    this.connection.count?.(claim.name, -1);
    if (claim.events) this.contended.listeners.delete(claim.name, claim);
    if (!claim.isFiring || !this.firings.delete(claim) || this.firings.size > 0 || !this.closing) return;
    // The caller has yet to send the release.
    void Promise.resolve().then(() => this.closing!.firingsEnded());
  }

  /** Listeners may block, so they run only when all losses of a timer or frame have been recorded. */
  notifySoon(notifier: Notifier): void {
    if (this.#toNotify.size === 0) void Promise.resolve().then(() => this.notify());
    this.#toNotify.add(notifier);
  }

  notifyNow(notifier: Notifier): void {
    if (this.#toNotify.delete(notifier)) inNoRequest(() => notifier.notify());
  }

  /** Sends the renewals that are due, and then calls the listeners. */
  notify(): void {
    // Each grant of a busy lock has a `contended` event. If nobody listens, the turn's calls stay in one frame.
    const unheard = this.#toNotify.has(this.contended) && this.contended.listeners.size === 0 ? 1 : 0;
    if (this.#toNotify.size > unheard) this.connection.flush();
    for (const notifier of this.#toNotify) this.notifyNow(notifier);
  }

  heldNames(): string[] {
    return this.byToken.all().map(({ name }) => name);
  }

  linked(_link: Link, carries?: (name: string) => boolean): void {
    for (const claim of this.byToken.all()) if (carries?.(claim.name) ?? true) claim.linked();
  }

  startedOver(): void {
    // Sessions come last, so that their locks have the same reason.
    for (const claim of this.byToken.all().reverse()) claim.lose('not_held');
  }

  /** An event that the service sent without a request. */
  event({ status, detail, token }: OpResponse): void {
    if (status === CONTENDED) {
      this.contended.record(detail, this.byToken.lastSerial);
      return this.notifySoon(this.contended);
    }
    const reason = LOSSES[status - EXPIRED];
    if (!reason) return;
    if (this.closing?.isGraceOver) this.closing.ended(token);
    // Only a forced release ends a lock without its session.
    for (const claim of this.byToken.get(token)) (reason === 'forced' ? claim : claim.renewer).lose(reason);
  }

  close(options: CloseOptions): Promise<void> {
    // It is set before any listener runs, because that may call the client again.
    if (!this.closing) (this.closing = new Closing(this, options)).begin();
    return this.closing.done;
  }

  held(): Closable[] {
    return this.byToken.all().reverse();
  }

  loseToClose(locks: readonly Closable[]): void {
    for (const lock of locks) lock.lose('closed');
    this.#arm();
    this.notify();
  }

  #arm(): void {
    const now = this.host.now();
    const { first } = this.#schedule;
    this.#timer?.cancel();
    this.#timerAt = first ? Math.min(now + CLOCK_CHECK_MS, first.key) : Infinity;
    this.#timer = first && this.host.after(this.#timerAt - now, () => this.#act());
    if (this.closing) this.#timer?.unref?.();
  }

  #act(): void {
    // A program may survive an uncaught exception of this call, and its locks still need their timer.
    this.#timer = this.host.after(CLOCK_CHECK_MS, () => this.#act());
    const now = this.host.now();
    const schedule = this.#schedule;
    while (schedule.first && schedule.first.key <= now) schedule.first.value.act(now);
    this.#arm();
    this.notify();
  }
}
