/**
 * Manages all locks that a client holds: renews them, and ends them at their deadlines. One timer
 * serves all of them. The locks are not sorted, because most are released before anything is due. They are
 * scanned only when one is due, and renewals share a grid of times.
 */
import type { OpResponse } from '../protocol/response.ts';
import { Connection, type ConnectionEvents, type ConnectionSettings } from '../transport/connection.ts';
import type { LossReason } from '../errors.ts';
import type { Host } from '../transport/host.ts';
import type { Link } from '../transport/link.ts';
import { type CloseOptions, Closing } from './closing.ts';
import type { KeptLock } from './kept-lock.ts';
import { PendingTtls } from './pending-ttls.ts';
import { startVerifying, stopVerifying } from './verifying.ts';
import { CLOCK_CHECK_MS, NAME_CHARACTERS_MAX } from '../limits.ts';
import { textOf } from '../options.ts';
import type { Timer } from '../timers.ts';
import { CONTENDED, EXPIRED } from '../protocol/wire.ts';

/** Ordered by status number, starting at EXPIRED. */
const LOSSES: readonly LossReason[] = ['expired', 'forced', 'session_ended'];

export class Keeper implements ConnectionEvents {
  readonly host: Host;
  readonly connection: Connection;
  /** How long a call may take, in milliseconds. */
  readonly timeoutMs: number;
  readonly pendingTtls = new PendingTtls(() => [...this.#locks].map((lock) => lock.lockToken));
  /** Whether the transport delivers events. */
  hasEvents = false;
  /** `@eu-west:`, or empty. */
  readonly #prefix: string;
  /** The locks and sessions that have a deadline of their own. */
  readonly #locks = new Set<KeptLock>();
  /** The locks that have their session's deadline. Neither the timer nor a keep-alive visits them. */
  readonly #followers = new Set<KeptLock>();
  /** No lock is due before this time. */
  #dueAt = Infinity;
  readonly #toNotify = new Set<KeptLock>();
  #timer: Timer | undefined;
  #timerAt = Infinity;
  #closing: Closing | undefined;

  constructor(host: Host, settings: ConnectionSettings, timeoutMs: number, place: string) {
    this.host = host;
    this.connection = new Connection(host, settings, this);
    this.timeoutMs = timeoutMs;
    this.#prefix = place && `@${place}:`;
  }

  /** Returns the full name of a lock: with the place of the client, unless it names a place itself. */
  nameOf(name: string): string {
    textOf('the name of a lock', name, NAME_CHARACTERS_MAX);
    return !this.#prefix || /^(@|$)/.test(name) ? name : this.#prefix + name;
  }

  isNeeded(): boolean {
    return this.#locks.size > 0;
  }

  /** Starts managing a lock. Call it again whenever `dueAt` changes. */
  keep(lock: KeptLock): void {
    this.#locks.add(lock);
    this.#dueAt = Math.min(this.#dueAt, lock.dueAt);
    if (lock.dueAt < this.#timerAt) this.#arm();
  }

  /** Stops timing the locks that `follows` has given their session's deadline. */
  addFollowers(follows: (lock: KeptLock) => boolean): void {
    for (const lock of this.#locks) {
      if (!follows(lock)) continue;
      this.#locks.delete(lock);
      this.#followers.add(lock);
    }
  }

  drop(lock: KeptLock): void {
    this.#locks.delete(lock);
    if (!lock.session) return;
    this.#followers.delete(lock);
    stopVerifying(lock);
  }

  /** Listeners may block, so they run only when all losses of a timer or frame have been recorded. */
  notifySoon(lock: KeptLock): void {
    if (this.#toNotify.size === 0) void Promise.resolve().then(() => this.notify());
    this.#toNotify.add(lock);
  }

  /** Sends the renewals that are due, and then calls the listeners. */
  notify(): void {
    if (this.#toNotify.size > 0) this.connection.flush();
    for (const lock of this.#toNotify) {
      this.#toNotify.delete(lock);
      lock.notify();
    }
  }

  /** The holder is done with the lock, which may have been lost before. */
  released(lock: KeptLock): void {
    this.drop(lock);
    this.#closing?.released(lock);
  }

  /**
   * The service sends events about a claim to the connection that last acquired or
   * renewed it. So a new connection renews all locks.
   */
  linked(link: Link): void {
    this.hasEvents = !link.lacksEvents;
    for (const lock of this.find(() => true)) startVerifying(lock);
    for (const lock of this.#locks) lock.renewSoon();
  }

  startedOver(): void {
    // Sessions come last, so that their locks have the same reason.
    for (const lock of this.find(() => true).reverse()) lock.lose('not_held');
  }

  /** An event that the service sent without a request. */
  event({ status, detail, token }: OpResponse): void {
    if (status === CONTENDED) {
      for (const lock of this.find((lock) => lock.name === detail)) lock.emit('contended');
      return;
    }
    const reason = LOSSES[status - EXPIRED];
    // There is no index by token. Maintaining one for every lock would cost more than
    // searching for the few that are lost.
    for (const lock of this.find((lock) => lock.lockToken === token)) {
      // This event arrives for each lock of a session. The first one ends the session and all its locks.
      if (reason) (lock.session ?? lock).lose(reason);
    }
  }

  /** Ends all locks, and then the connection. */
  close(options: CloseOptions): Promise<void> {
    if (this.#closing) return this.#closing.done;
    // Sessions come last, so that their locks are lost as `closed` too.
    const held = this.find(() => true).reverse();
    // Set before any listener runs, because it may call the client again.
    this.#closing = new Closing(this.host, this.connection, held, options);
    this.connection.beginClosing();
    for (const lock of held) lock.lose('closed');
    this.#arm();
    this.notify();
    return this.#closing.done;
  }

  /** Returns a snapshot, which is unaffected by later acquires and releases. */
  find(isWanted: (lock: KeptLock) => boolean): KeptLock[] {
    return [...this.#locks, ...this.#followers].filter(isWanted);
  }

  #arm(): void {
    if (!this.isNeeded()) return this.#setTimer(undefined, Infinity);
    const now = this.host.now();
    const at = Math.min(now + CLOCK_CHECK_MS, this.#dueAt);
    this.#setTimer(
      this.host.after(at - now, () => this.#act()),
      at,
    );
  }

  #setTimer(timer: Timer | undefined, at: number): void {
    this.#timer?.cancel();
    this.#timer = timer;
    this.#timerAt = at;
  }

  #act(): void {
    // A program may survive an uncaught exception of this call, and its locks still need their timer.
    this.#timer = this.host.after(CLOCK_CHECK_MS, () => this.#act());
    const now = this.host.now();
    if (this.#dueAt <= now) {
      for (const lock of this.#locks) if (lock.dueAt <= now) lock.act(now);
      this.#dueAt = Infinity;
      for (const { dueAt } of this.#locks) this.#dueAt = Math.min(this.#dueAt, dueAt);
    }
    this.#arm();
    this.notify();
  }
}
