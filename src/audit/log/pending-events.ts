/**
 * Events that the audit log has buffered but not yet written, by slot. A quiet log is compressed for size, which
 * decides how far it reaches back. A busy log is compressed for speed, which decides whether it keeps up.
 */
import type { Buffer } from 'node:buffer';
import { LIMITS } from '../../platform/limits.ts';
import { EVENT_VERSION } from '../event.ts';
import type { CurrentEvent } from '../event-writer.ts';
import { SLOT_COUNT_MAX } from '../heads.ts';
import { Buckets } from './buckets.ts';
import { Deflater, type Line } from './deflater.ts';
import { sessionIndexName } from './session-owners.ts';
import type { TimeSpan } from './time-index.ts';
import { ZlibLines } from './zlib-lines.ts';

/** From this many events per auditGroupMs (5,000 per second), the audit log is compressed for speed. */
const AUDIT_BUSY_EVENTS = 20_000;
/** A slot with this many events ends the group, because a query for one of them may have to hash them all. */
const SLOT_EVENTS_MAX = 50_000;

export interface CompressedEvents {
  readonly span: TimeSpan;
  /** Per slot: a line with the schema version and the preceding hash, then one line of members per event. */
  readonly slots: ReadonlyMap<number, Buffer>;
  /** For each principal, the slots that have its events. It also indexes sessions (session-owners.ts). */
  readonly principals: ReadonlyMap<string, ReadonlySet<number>>;
}

export class PendingEvents {
  private bytes = 0;
  private events = 0;
  private hasFullSlot = false;
  private firstMs = Infinity;
  private lastMs = -Infinity;
  /** Undefined while the log is quiet. */
  private buckets: Buckets | undefined;
  private takenAt = -Infinity;
  private busyAt = -Infinity;
  private principals = new Map<string, Set<number>>();
  // ---- by slot
  private readonly buffers = Array.from<Deflater | ZlibLines | undefined>({ length: SLOT_COUNT_MAX });
  private readonly counts = new Uint32Array(SLOT_COUNT_MAX);
  private readonly lastPrincipals = Array.from<string | undefined>({ length: SLOT_COUNT_MAX });
  /** The slots that have a buffer. */
  private readonly allocated = new Set<number>();

  private readonly addLine = (slot: number, line: Line): void => {
    const buffer = this.buffers[slot]!;
    const before = buffer.used;
    buffer.add(line);
    this.bytes += buffer.used - before;
  };

  private get isBusy(): boolean {
    return this.buckets !== undefined;
  }

  /** Whether the group should be written before it is due. */
  get isFull(): boolean {
    return (
      this.hasFullSlot ||
      this.bytes >= LIMITS.auditGroupBytes ||
      (!this.isBusy && this.events >= AUDIT_BUSY_EVENTS)
    );
  }

  add(event: CurrentEvent): void {
    const { slot, timeMs, principal, by, openedSession } = event;
    if (this.counts[slot] === 0) this.begin(slot, event.previous);
    if (this.buckets === undefined) this.addLine(slot, event);
    else this.buckets.add(event);
    this.events++;
    if (++this.counts[slot] === SLOT_EVENTS_MAX) this.hasFullSlot = true;
    if (timeMs < this.firstMs) this.firstMs = timeMs;
    if (timeMs > this.lastMs) this.lastMs = timeMs;
    if (principal !== undefined && principal !== this.lastPrincipals[slot]) {
      this.lastPrincipals[slot] = principal;
      this.addPrincipal(principal, slot);
    }
    if (by !== undefined) this.addPrincipal(by, slot);
    if (openedSession !== undefined) this.addPrincipal(sessionIndexName(openedSession), slot);
  }

  /** Returns the events, and starts a new group. Only buffers whose memory was well used are kept for it. */
  take(now: number): CompressedEvents {
    this.buckets?.flush();
    // A query can end a group early. One short quiet group is no reason to drop the buffers.
    const share = Math.min(1, (now - this.takenAt) / LIMITS.auditGroupMs);
    if (this.events >= share * AUDIT_BUSY_EVENTS) this.busyAt = now;
    if (now - this.busyAt > LIMITS.auditGroupMs) this.buckets = undefined;
    else this.buckets ??= new Buckets(this.addLine);
    this.takenAt = now;
    const { principals, firstMs, lastMs } = this;
    const slots = new Map<number, Buffer>();
    // LMDB inserts sorted keys faster.
    for (const slot of Uint16Array.from(this.allocated).sort()) {
      const buffer = this.buffers[slot]!;
      if (this.counts[slot] > 0) slots.set(slot, buffer.end());
      const isReusable = this.isBusy && buffer instanceof Deflater && buffer.used >= buffer.capacity / 8;
      if (this.counts[slot] === 0 || !isReusable) {
        this.buffers[slot] = undefined;
        this.allocated.delete(slot);
      }
      this.counts[slot] = 0;
    }
    this.principals = new Map();
    this.bytes = 0;
    this.events = 0;
    this.hasFullSlot = false;
    this.firstMs = Infinity;
    this.lastMs = -Infinity;
    return { slots, principals, span: { firstMs, lastMs } };
  }

  private begin(slot: number, previous = ''): void {
    const buffer = (this.buffers[slot] ??= this.isBusy ? new Deflater() : new ZlibLines());
    buffer.begin(`${EVENT_VERSION} ${previous}`);
    this.allocated.add(slot);
    this.lastPrincipals[slot] = undefined;
  }

  private addPrincipal(principal: string, slot: number): void {
    const slots = this.principals.get(principal);
    if (slots === undefined) this.principals.set(principal, new Set([slot]));
    else slots.add(slot);
  }
}
