/**
 * Runs ops on one slot in the same way as a worker: rounds return in order and then
 * arm their claims, rows have timers, and entries are kept.
 */
import { codeOfWire } from '../../src/platform/errors.ts';
import { ttlPadMs } from '../../src/platform/limits.ts';
import { CHUNK_BYTES_MIN, encodeCheckpoint, loadCheckpoint } from '../../src/lock/journal/checkpoint.ts';
import { EFFECT_BYTES_MAX, EffectWriter } from '../../src/lock/journal/effects.ts';
import { apply, detach, expire, Outcome, grantBacklog } from '../../src/lock/machine.ts';
import { rearm, replayEntry } from '../../src/lock/journal/replay.ts';
import { RowKind } from '../../src/lock/table/row-kinds.ts';
import type { TrailWriter } from '../../src/lock/journal/trail-writer.ts';
import { Slot } from '../../src/lock/slot.ts';
import type { MachineObserver } from '../../src/lock/machine-observer.ts';
import { MODE_NAMES } from '../../src/platform/op.ts';
import { hashOf, opOf, type OpWords, SLOT, tokenBytes } from './op-words.ts';
import { type DecidedEntry, copyDecided } from '../../src/lock/journal/undo.ts';

export { hashOf, opOf, type OpWords, SLOT, tokenBytes };
export const ENDED_KEEP_MS = 16_000;
const HEADROOM = 32;

/** The result of `apply` as a plain object. */
export interface OpResult {
  readonly status: number;
  readonly code: string;
  readonly fencingToken: number;
  readonly ttlMs: number;
  readonly armable: boolean;
  readonly current: boolean;
  readonly changed: boolean;
  // Fields with the usual value are left out.
  readonly queued?: number;
  readonly released?: number;
  readonly holders?: number;
  readonly queueLength?: number;
  readonly mode?: string;
  readonly limit?: number;
  readonly retryAfterMs?: number;
  readonly slots?: string;
  readonly slotState?: number;
}

/** Recorded observer calls. `of` is a waiter's attempt or a claim's fencing token. */
export interface Notification {
  readonly what: 'granted' | 'rejected' | 'lost' | 'contended' | 'changed' | 'begins';
  readonly of: number | string;
  readonly more?: string | number;
}

interface Grant {
  readonly row: number;
  readonly fencingToken: number;
  readonly ttlMs: number;
}

export class SlotRig {
  slot: Slot;
  now: number;
  /** All entries so far, without the open one. */
  readonly entries: Uint8Array[] = [];
  /** The same entries, with what is needed to undo them. */
  readonly decided: DecidedEntry[] = [];
  readonly effects: EffectWriter;
  notifications: Notification[] = [];
  private open: Grant[] = [];
  private inFlight: Grant[] | undefined;
  private sentAt = 0;
  /** Row → the earliest timer that is set for it. */
  private readonly timers = new Map<number, number>();

  constructor(now = 1_000, slot = new Slot(SLOT, ENDED_KEEP_MS), trail?: TrailWriter, Writer = EffectWriter) {
    this.now = now;
    this.slot = slot;
    this.effects = new Writer(HEADROOM + 4 * EFFECT_BYTES_MAX, HEADROOM, trail);
  }

  run(words: OpWords): OpResult {
    if (this.effects.bytesLeft() < EFFECT_BYTES_MAX) this.seal();
    const out = new Outcome();
    const op = opOf({ receivedAt: this.now, ...words });
    this.effects.begins(op);
    apply(this.slot, op, this.now, this.effects, out, this.observer);
    this.effects.begins(undefined);
    if (out.armable) this.open.push({ row: out.row, fencingToken: out.fencingToken, ttlMs: out.ttlMs });
    const result = inWords(out);
    this.work();
    return result;
  }

  /** Sends the open round, unless another one is in flight. */
  send(): void {
    if (this.inFlight !== undefined) return;
    this.inFlight = this.open;
    this.open = [];
    this.sentAt = this.now;
    this.seal();
  }

  /** Commits the round in flight, and arms its claims. */
  land(): void {
    for (const { row, fencingToken, ttlMs } of this.inFlight ?? []) {
      const freeAt = this.now + ttlMs + ttlPadMs(ttlMs);
      if (this.slot.claims.arm(row, fencingToken, this.sentAt + ttlMs, freeAt)) this.setTimer(row, freeAt);
    }
    this.inFlight = undefined;
  }

  /** A round trip that takes no time. */
  trip(): void {
    this.land();
    this.send();
    this.land();
  }

  /** Fires the timers of all rows, even if they are not due, in the order of the rows' numbers. */
  expireAll(): void {
    const { claims } = this.slot;
    const rows = claims.rows().map((row) => ({ row, number: claims.fencingToken(row) }));
    for (const { row, number } of rows.sort((a, b) => a.number - b.number)) {
      if (!claims.hasNumber(row, number)) continue;
      if (this.effects.bytesLeft() < EFFECT_BYTES_MAX) this.seal();
      if ((this.timers.get(row) ?? Infinity) <= this.now) this.timers.delete(row);
      const again = expire(this.slot, row, this.now, this.effects, this.observer);
      if (again > 0 && again < Infinity) this.setTimer(row, again);
      this.work();
    }
  }

  /** Replaces the owner by a successor that reads the journal. */
  takeOver(): void {
    this.seal();
    const successor = new Slot(SLOT, ENDED_KEEP_MS);
    for (const entry of this.entries) replayEntry(entry, 0, entry.length, () => successor, this.now);
    this.own(successor);
  }

  /** Hands the slot to another term, with a checkpoint that has the time left of each claim. */
  handOver(): void {
    this.seal();
    this.slot.forgetEnded(this.now);
    const next = new Slot(SLOT, ENDED_KEEP_MS);
    loadCheckpoint(next, encodeCheckpoint(this.slot, CHUNK_BYTES_MIN, this.now), this.now, true);
    this.own(next);
  }

  detach(connection: number): void {
    detach(this.slot, connection, this.now, this.observer);
  }

  private own(slot: Slot): void {
    this.slot = slot;
    slot.servedFrom = slot.counter;
    slot.jobs?.startClock(this.now);
    this.open = [];
    this.inFlight = undefined;
    this.timers.clear();
    rearm(slot, this.now, (row) => this.setTimer(row, slot.claims.freeAt(row)));
  }

  seal(): void {
    this.decided.push(copyDecided(this.effects));
    this.entries.push(this.effects.bytes.slice(HEADROOM, this.effects.at));
    this.effects.reset();
  }

  remembers(name: string, token: string): boolean {
    const bytes = tokenBytes(token);
    return this.slot.hasEnded(hashOf(name), bytes, 0, bytes.length, this.now);
  }

  /** Rows whose time ends but that have no timer to check them. */
  rowsWithoutTimer(): number[] {
    const { claims } = this.slot;
    return claims.rows().filter((row) => {
      const hasTime = claims.hasOwnTime(row) || claims.kind(row) === RowKind.waiter;
      const freeAt = claims.freeAt(row);
      return hasTime && freeAt !== Infinity && !((this.timers.get(row) ?? Infinity) <= freeAt);
    });
  }

  setTimer(row: number, at: number): void {
    this.timers.set(row, Math.min(at, this.timers.get(row) ?? Infinity));
  }

  private work(): void {
    for (let rounds = 0; this.slot.hasBacklog; rounds++) {
      if (rounds > 1_000) throw new Error('work that never ends');
      if (this.effects.bytesLeft() < EFFECT_BYTES_MAX) this.seal();
      grantBacklog(this.slot, this.now, this.effects, this.observer, 1);
    }
  }

  /** How full the room for records of firings is, and the wall clock's distance from `now`. */
  fullness = 0;
  wallOffsetMs = 1_800_000_000_000;

  readonly observer: MachineObserver = {
    jobRoom: { fullness: () => this.fullness, changed() {}, rejected() {} },
    wallMs: () => this.now + this.wallOffsetMs,
    granted: (slot, row, waiter) => {
      this.notifications.push({ what: 'granted', of: waiter.attempt, more: slot.claims.fencingToken(row) });
      this.willArm(row);
    },
    rejected: (slot, waiter, code, row) => {
      if (!slot.claims.exists(row)) throw new Error('told of a waiter whose row has gone');
      this.notifications.push({ what: 'rejected', of: waiter.attempt, more: code });
    },
    lost: (slot, row, _listener, event) =>
      this.notifications.push({ what: 'lost', of: slot.claims.fencingToken(row), more: event }),
    expired() {},
    contended: (slot, row) =>
      this.notifications.push({ what: 'contended', of: slot.claims.fencingToken(row) }),
    changed: (_slot, key) => this.notifications.push({ what: 'changed', of: key }),
    needsArming: (slot, row) => {
      this.notifications.push({ what: 'begins', of: slot.claims.fencingToken(row) });
      this.willArm(row);
    },
    stubExpired: () => {},
    scheduleExpiry: (_slot, row, at) => this.setTimer(row, at),
  };

  private willArm(row: number): void {
    const { claims } = this.slot;
    if (claims.hasOwnTime(row))
      this.open.push({ row, fencingToken: claims.fencingToken(row), ttlMs: claims.ttlMs(row) });
  }
}

function inWords(out: Outcome): OpResult {
  const { status, fencingToken, ttlMs, armable, current, changed } = out;
  const result: OpResult = {
    status: out.queued > 0 ? 0 : status,
    code: codeOfWire(out.code) ?? '',
    fencingToken,
    ttlMs,
    armable,
    current,
    changed,
  };
  const { queued, released, holders, queueLength, limit, retryAfterMs, slotState } = out;
  const slots = out.sessionSlots === undefined ? undefined : JSON.stringify([...out.sessionSlots]);
  const mode = out.mode === 0 ? undefined : MODE_NAMES[out.mode];
  const more = { queued, released, holders, queueLength, mode, limit, retryAfterMs, slots, slotState };
  return Object.assign(result, Object.fromEntries(Object.entries(more).filter(([, value]) => value)));
}
