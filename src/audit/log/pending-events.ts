/**
 * Events that the audit log has buffered but not yet written, by slot. Only their bytes are kept. As objects
 * they would live for seconds, and garbage collection would cost more than compressing them.
 */
import { Buffer } from 'node:buffer';
import type { ChainedEvent, Head } from '../chain.ts';
import { EVENT_VERSION } from '../event.ts';
import type { Positions } from '../follower.ts';

const FIRST_BYTES = 1_024;

/** Lines of text. */
class Lines {
  private all = Buffer.allocUnsafe(FIRST_BYTES);
  private length = 0;

  get bytes(): Buffer {
    return this.all.subarray(0, this.length);
  }

  /** Adds `from[at, to)`. */
  add(from: Buffer, at: number, to: number): void {
    const needed = this.length + 1 + to - at;
    if (needed > this.all.length) {
      const larger = Buffer.allocUnsafe(Math.max(needed, 2 * this.all.length));
      larger.set(this.bytes);
      this.all = larger;
    }
    if (this.length > 0) this.all[this.length++] = 0x0a;
    this.length += from.copy(this.all, this.length, at, to);
  }
}

export class PendingEvents {
  /** Per slot: a line with the schema version and the preceding hash, then one line of members per event. */
  readonly slots = new Map<number, Lines>();
  /** For each principal, the slots that have its events. */
  readonly principals = new Map<string, Set<number>>();
  readonly heads = new Map<number, Head>();
  positions: Positions | undefined;
  bytes = 0;

  add(events: readonly ChainedEvent[], heads: ReadonlyMap<number, Head>, positions: Positions): void {
    for (const { slot, bytes, membersFrom, membersTo, previous = '', principal, by } of events) {
      let lines = this.slots.get(slot);
      if (lines === undefined) {
        lines = new Lines();
        const first = Buffer.from(`${EVENT_VERSION} ${previous}`);
        lines.add(first, 0, first.length);
        this.slots.set(slot, lines);
      }
      lines.add(bytes, membersFrom, membersTo);
      this.bytes += membersTo - membersFrom;
      if (principal !== undefined) this.addPrincipal(principal, slot);
      if (by !== undefined) this.addPrincipal(by, slot);
    }
    for (const [slot, head] of heads) this.heads.set(slot, head);
    this.positions = positions;
  }

  private addPrincipal(principal: string, slot: number): void {
    const slots = this.principals.get(principal);
    if (slots === undefined) this.principals.set(principal, new Set([slot]));
    else slots.add(slot);
  }
}
