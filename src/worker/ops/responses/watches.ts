/**
 * The clients that watch locks in one shard's slots. This is kept in memory only:
 * when a slot goes to another owner, its watchers are notified, and resume their watches there.
 *
 *   up to date ──the lock changed──► due ──a round is sent, with the state──► up to date
 *                  a new watch ──────▲
 *
 * States are written when the round is sent. So a watcher gets at most one state
 * with a round, and only changes of that round or earlier ones.
 *
 * The states of locks with many holders get only a share of the time. Beyond it, their watchers stay due, and so
 * skip states. A watch's first state is never postponed: it was admitted like a get (state-admission.ts).
 *
 * The watcher with attempt 0 is the cache (cached-names.ts).
 */
import { LIMITS } from '../../../platform/limits.ts';
import { latin1 } from '../../../lock/latin1.ts';
import { findLock } from '../../../lock/lock-view.ts';
import type { Slot } from '../../../lock/slot.ts';
import { Kind, KindFlag, type Op } from '../../../platform/op.ts';
import { OpResponse, Event, Section, writeResponse } from '../../../protocol/binary/response.ts';
import { Debt, isLargeState, stateCostMs } from './state-cost.ts';
import { writeLock } from './describe.ts';
import { type Recipient, type Round, ResponseFlag } from './round.ts';

export interface Watcher {
  readonly connection: number;
  readonly attempt: number;
  readonly id: number;
}

/** A lock with watchers; the values of `slot.extras.watched`. */
class WatchedLock {
  readonly slot: Slot;
  readonly key: Uint8Array;
  readonly hash: number;
  readonly watchers = new Map<string, Watcher>();
  /** The watchers that have not been sent the lock's last state. */
  readonly due = new Set<Watcher>();
  /** The due watchers that have not been sent any state. */
  readonly fresh = new Set<Watcher>();

  constructor(slot: Slot, key: Uint8Array, hash: number) {
    this.slot = slot;
    this.key = key;
    this.hash = hash;
  }

  markSent(watcher: Watcher): void {
    this.due.delete(watcher);
    this.fresh.delete(watcher);
  }
}

const response = new OpResponse();
/** The identity of the cache among the watchers of a lock. */
const CACHE = '';
/** The share of the time for large states, and how far they may be ahead of it. */
const SHARE = 1 / 4;
const BURST_MS = 25;
/** How many watches may be added while memory is full. Each takes about 2 KiB in the worker and its front. */
export const RESERVE_WATCHES = 4_096;

export class Watches {
  /** Locks with a watcher that is due. */
  private readonly pending = new Set<WatchedLock>();
  /** Locks whose due watchers wait for the debt to be paid, in the order of their turns. */
  private readonly postponed = new Set<WatchedLock>();
  private readonly debt = new Debt(SHARE);
  /** The number of watchers, without the cache. */
  private size = 0;
  /** That number when memory last had room for a watch. */
  private sizeWithRoom = 0;

  /** True when a state must be sent with the next round. */
  get hasDue(): boolean {
    return this.pending.size > 0;
  }

  /**
   * The watch of a client that has reconnected looks like a new one, and rejecting it would leave the client with a
   * stale state. So a full worker accepts as many watches as it had before. The reserve is for clients whose old
   * connection is still open, or led to a previous owner.
   */
  admits(op: Op, isMemoryFull: boolean): boolean {
    if (!isMemoryFull) this.sizeWithRoom = this.size;
    else if (op.has(KindFlag.resumed)) this.sizeWithRoom = Math.max(this.sizeWithRoom, this.size);
    return this.size < this.sizeWithRoom + RESERVE_WATCHES;
  }

  /** Adds the watch that `op` asks for. Its first state is sent with the open round. */
  add(slot: Slot, op: Op): void {
    const watch = this.lockOf(slot, op, keyText(op));
    const { connection, attempt, id } = op;
    const before = watch.watchers.get(identity(op));
    if (before !== undefined) watch.markSent(before);
    else this.size++;
    const watcher: Watcher = { connection, attempt, id };
    watch.watchers.set(identity(op), watcher);
    watch.due.add(watcher);
    watch.fresh.add(watcher);
    this.pending.add(watch);
  }

  /** Adds the cache as a watcher, which is up to date. Returns the function that ends it. */
  addCache(slot: Slot, op: Op, connection: number): () => void {
    const text = keyText(op);
    const watch = this.lockOf(slot, op, text);
    const cache: Watcher = { connection, attempt: 0, id: op.hash };
    watch.watchers.set(CACHE, cache);
    return () => {
      if (watch.watchers.get(CACHE) === cache) this.drop(slot, text, watch, CACHE, cache);
    };
  }

  private lockOf(slot: Slot, op: Op, text: string): WatchedLock {
    let watch = slot.extras.watched.get(text) as WatchedLock | undefined;
    if (watch === undefined) {
      watch = new WatchedLock(slot, op.bytes.slice(op.keyAt, op.keyAt + op.keyLength), op.hash);
      slot.extras.watched.set(text, watch);
    }
    return watch;
  }

  /** Ends the watch that `op` names by its connection and attempt. Returns undefined when there is none. */
  end(slot: Slot, op: Op): Watcher | undefined {
    const text = keyText(op);
    const watch = slot.extras.watched.get(text) as WatchedLock | undefined;
    const watcher = watch?.watchers.get(identity(op));
    if (watch === undefined || watcher === undefined) return undefined;
    this.drop(slot, text, watch, identity(op), watcher);
    return watcher;
  }

  private drop(slot: Slot, text: string, watch: WatchedLock, identity: string, watcher: Watcher): void {
    watch.watchers.delete(identity);
    if (identity !== CACHE) this.size--;
    watch.markSent(watcher);
    if (watch.due.size === 0) this.forget(watch);
    if (watch.watchers.size === 0) slot.extras.watched.delete(text);
  }

  /** The connection has closed: removes its watches. */
  removeOf(slot: Slot, connection: number): void {
    if (!slot.isWatched) return;
    for (const [text, watch] of slot.extras.watched as Map<string, WatchedLock>) {
      for (const [identity, watcher] of watch.watchers) {
        if (watcher.connection === connection) this.drop(slot, text, watch, identity, watcher);
      }
    }
  }

  /** The state that a get of this key would show has changed. */
  changed(slot: Slot, key: string): void {
    const watch = slot.extras.watched.get(key) as WatchedLock | undefined;
    if (watch === undefined || watch.due.size === watch.watchers.size) return;
    for (const watcher of watch.watchers.values()) watch.due.add(watcher);
    this.pending.add(watch);
  }

  /**
   * Writes the due states into `round`, which is about to be sent; past roundWatchBytesMax they
   * wait for the next.
   */
  writeDue(round: Round, now: number): void {
    if (this.pending.size === 0) return;
    const end = round.responses.length + LIMITS.roundWatchBytesMax;
    for (const watch of this.pending) {
      const { slot, key, hash } = watch;
      const row = findLock(slot, key, 0, key.length, hash);
      const isLarge = isLargeState(slot, row);
      // Locks that were postponed earlier go first.
      const hasTurn = this.postponed.size === 0;
      for (const watcher of watch.due) {
        if (round.responses.length >= end) return;
        if (isLarge && !watch.fresh.has(watcher)) {
          if (!hasTurn || this.debt.msAt(now) >= BURST_MS) continue;
          this.debt.add(stateCostMs(slot, row), now);
        }
        writeState(round, watch, row, watcher, now);
        watch.markSent(watcher);
      }
      this.pending.delete(watch);
      if (watch.due.size > 0) this.postponed.add(watch);
      else this.postponed.delete(watch);
    }
  }

  /** Gives the postponed locks their next turn, if the debt allows it. Call at each tick. */
  resume(now: number): void {
    if (this.postponed.size === 0 || this.debt.msAt(now) >= BURST_MS) return;
    // The first lock has had its turn.
    const [first, ...others] = this.postponed;
    for (const watch of [...others, first]) this.pending.add(watch);
    this.postponed.clear();
  }

  private forget(watch: WatchedLock): void {
    this.pending.delete(watch);
    this.postponed.delete(watch);
  }

  /** Removes all watches of the slot, and calls `visit` for each watcher. */
  removeAll(slot: Slot, visit: (watcher: Watcher) => void): void {
    if (!slot.isWatched) return;
    for (const watch of slot.extras.watched.values() as IterableIterator<WatchedLock>) {
      this.forget(watch);
      for (const watcher of watch.watchers.values()) if (watcher.attempt !== 0) visit(watcher);
      this.size -= watch.watchers.size - Number(watch.watchers.has(CACHE));
      watch.watchers.clear();
    }
    slot.extras.watched.clear();
  }
}

function writeState(
  round: Round,
  { slot, key }: WatchedLock,
  row: number,
  watcher: Watcher,
  now: number,
): void {
  response.id = watcher.id;
  response.status = Event.changed;
  response.code = 0;
  const named = watcher.attempt === 0 ? writeKey(round, key) : undefined;
  const start = writeLock(round, response, slot, row, now);
  round.addFor(recipientOf(watcher, slot.number, Infinity), 0, ResponseFlag.isEvent, named ?? start);
}

/** Writes the lock's key for the cache, which no longer has the request that started the watch. */
function writeKey(round: Round, key: Uint8Array): number {
  response.sections = Section.detail;
  response.detailBytes = key;
  response.detailAt = 0;
  response.detailLength = key.length;
  return writeResponse(round.responses, response);
}

/** The recipient of a response that the watcher has awaited since `since`. */
export function recipientOf(watcher: Watcher, slot: number, since: number): Recipient {
  const { connection, id } = watcher;
  return { connection, id, kind: Kind.watch, slot, receivedAt: since, since };
}

function identity({ connection, attempt }: Op): string {
  return `${connection}:${attempt}`;
}

/** The key as a latin1 string, the form that the machine uses. */
function keyText(op: Op): string {
  return latin1(op.bytes, op.keyAt, op.keyLength);
}
