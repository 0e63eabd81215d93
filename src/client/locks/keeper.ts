/**
 * Manages all locks that a client holds: renews them, and ends them at their deadlines. One timer
 * serves all of them. The locks are not sorted, because most are released before anything is due, and
 * scanning thousands takes microseconds.
 */
import type { OpResponse } from '../protocol/response.ts';
import { Connection, type ConnectionEvents, type ConnectionSettings } from '../transport/connection.ts';
import type { LossReason } from '../errors.ts';
import type { Host } from '../host.ts';
import type { Lock, LockEvent } from './lock.ts';
import { CLOCK_CHECK_MS, NAME_CHARACTERS_MAX } from '../limits.ts';
import { textOf } from '../options.ts';
import type { Timer } from '../timers.ts';
import { CONTENDED, EXPIRED } from '../protocol/wire.ts';

/** A lock that the keeper manages. */
export interface KeptLock extends Lock {
  /** When the lock has to act next. */
  readonly dueAt: number;
  act(now: number): void;
  /** Renews the lock together with the next calls, if it renews itself. */
  renewSoon(): void;
  /** Marks the lock as lost and notifies its holder. */
  lose(reason: LossReason): void;
  emit(event: LockEvent): void;
  /** The session of the lock, if it has one. */
  readonly session: KeptLock | undefined;
}

/** Ordered by status number, starting at EXPIRED. */
const LOSSES: readonly LossReason[] = ['expired', 'forced', 'session_ended'];

export class Keeper implements ConnectionEvents {
  readonly host: Host;
  readonly connection: Connection;
  /** How long a call may take, in milliseconds. */
  readonly timeoutMs: number;
  /** `@eu-west:`, or empty. */
  readonly #prefix: string;
  readonly #locks = new Set<KeptLock>();
  #timer: Timer | undefined;
  #timerAt = Infinity;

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
    if (lock.dueAt < this.#timerAt) this.#arm();
  }

  drop(lock: KeptLock): void {
    this.#locks.delete(lock);
  }

  /**
   * The service sends events about a claim to the connection that last acquired or
   * renewed it. So a new connection renews all locks.
   */
  linked(): void {
    for (const lock of this.#locks) lock.renewSoon();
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
  close(releasesLocks: boolean): Promise<void> {
    // The connection closes first, so that no further lock is granted.
    const closed = this.connection.close();
    const held = this.find(() => true);
    for (const lock of held) lock.lose('closed');
    if (releasesLocks) for (const lock of held) void lock[Symbol.asyncDispose]();
    this.#arm();
    return closed;
  }

  /** Returns a snapshot, which is unaffected by later acquires and releases. */
  find(isWanted: (lock: KeptLock) => boolean): KeptLock[] {
    return [...this.#locks].filter(isWanted);
  }

  #arm(): void {
    this.#timer?.cancel();
    this.#timerAt = Infinity;
    if (!this.isNeeded()) return;
    const now = this.host.now();
    this.#timerAt = now + CLOCK_CHECK_MS;
    for (const { dueAt } of this.#locks) this.#timerAt = Math.min(this.#timerAt, dueAt);
    this.#timer = this.host.after(this.#timerAt - now, () => this.#act());
  }

  #act(): void {
    const now = this.host.now();
    for (const lock of this.find(({ dueAt }) => dueAt <= now)) if (this.#locks.has(lock)) lock.act(now);
    this.#arm();
  }
}
