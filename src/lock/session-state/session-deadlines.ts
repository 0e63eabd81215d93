/**
 * The deadlines of wide sessions in one worker: one for each session and shard. A stub that is linked to a
 * deadline lasts until the later of that deadline and its own, so renewing the deadline renews all its stubs.
 * Nothing here is stored. worker/ops/slots/wide-sessions.ts creates, renews and removes the deadlines.
 */
import { equalWords, viewOf } from '../../platform/byte-ranges.ts';
import { LIMITS } from '../../platform/limits.ts';
import { tableHash } from '../../platform/tables/table-hash.ts';

/** A stub's key, directly followed by its principal, in view[at, +keyLength + principalLength). */
export interface StubName {
  readonly view: DataView;
  readonly at: number;
  readonly keyLength: number;
  readonly principalLength: number;
}

/** Ids are positive 32-bit integers, because a stub's row stores one. */
const ID_MAX = 2 ** 30;
/** About 6 MiB. */
const EVENTS_MAX = 65_536;

export class SessionDeadline implements StubName {
  readonly id: number;
  readonly shard: number;
  readonly view: DataView;
  readonly at = 0;
  readonly keyLength: number;
  readonly principalLength: number;
  ttlMs = 0;
  /** As in a row (rows.ts): monotonic ms, and the number of renewals that are not committed yet. */
  promisedUntil = 0;
  freeAt = Infinity;
  armings = 0;
  hasTimer = false;
  /** The claims and waiters that are bound to the linked stubs. */
  locks = 0;
  /** The slots in which a linked stub has become empty since the last renewal. */
  readonly emptied = new Set<number>();
  /** The slots in which a linked stub may have forced claims to report. */
  readonly forcedIn = new Set<number>();
  /** All stubs are linked in the slots that the worker had announced up to this number. */
  linkedUpTo = 0;
  /** The first slot of the place in which any acquire may create a stub; -1 = none. */
  openFrom = -1;
  /** The next deadline with the same hash. */
  next: SessionDeadline | undefined = undefined;

  constructor(id: number, shard: number, { view, at, keyLength, principalLength }: StubName) {
    const from = view.byteOffset + at;
    this.id = id;
    this.shard = shard;
    this.view = viewOf(new Uint8Array(view.buffer, from, keyLength + principalLength).slice());
    this.keyLength = keyLength;
    this.principalLength = principalLength;
  }

  /**
   * Whether an acquire may create a stub in this slot without asking the session's home. If the slot has arrived
   * since the last renewal, a later keep-alive may have promised more than this deadline, through another term.
   */
  isOpen(slot: { readonly number: number; readonly announcement: number }, now: number): boolean {
    const isRenewed = slot.announcement <= this.linkedUpTo && this.promisedUntil > now;
    return isRenewed && slot.number - (slot.number % LIMITS.slots) === this.openFrom;
  }
}

export class SessionDeadlines {
  readonly byId = new Map<number, SessionDeadline>();
  private readonly byHash = new Map<number, SessionDeadline>();
  /** Claims of the session have expired, and that is committed. Until then, only their slot knows it. */
  readonly losses = new SessionEvents();
  /** The session's client has ended it. */
  readonly ends = new SessionEvents();
  private lastId = 0;

  find(shard: number, name: StubName): SessionDeadline | undefined {
    for (let one = this.byHash.get(hashOf(name)); one !== undefined; one = one.next) {
      if (one.shard !== shard || one.keyLength !== name.keyLength) continue;
      // As in `ClaimTable.isOpenTo`. With two deadlines, a renewal would miss the stubs that are linked to the other.
      const comparesPrincipals = one.principalLength > 0 && name.principalLength > 0;
      if (comparesPrincipals && one.principalLength !== name.principalLength) continue;
      const length = name.keyLength + (comparesPrincipals ? name.principalLength : 0);
      if (equalWords(one.view, 0, name.view, name.at, length)) return one;
    }
    return undefined;
  }

  add(shard: number, name: StubName): SessionDeadline {
    do this.lastId = (this.lastId % ID_MAX) + 1;
    while (this.byId.has(this.lastId));
    const deadline = new SessionDeadline(this.lastId, shard, name);
    deadline.next = this.byHash.get(hashOf(name));
    this.byHash.set(hashOf(name), deadline);
    this.byId.set(deadline.id, deadline);
    return deadline;
  }

  remove(deadline: SessionDeadline): void {
    const hash = hashOf(deadline);
    this.byId.delete(deadline.id);
    let before = this.byHash.get(hash)!;
    if (before !== deadline) {
      while (before.next !== deadline) before = before.next!;
      before.next = deadline.next;
    } else if (deadline.next === undefined) this.byHash.delete(hash);
    else this.byHash.set(hash, deadline.next);
  }
}

/**
 * When something last happened to each session in this worker (monotonic ms). The oldest is forgotten first. A session
 * is named by its stubs' key (latin1), without the principal, which they may have or lack.
 */
class SessionEvents {
  private readonly times = new Map<string, number>();

  record(key: string, now: number): void {
    if (!this.times.has(key) && this.times.size >= EVENTS_MAX) this.forgetOldest();
    this.times.set(key, now);
  }

  /** An earlier event was one of an earlier session with the same id, and is forgotten. */
  hasSince(key: string, since: number): boolean {
    const at = this.times.get(key);
    if (at === undefined) return false;
    if (at >= since) return true;
    this.times.delete(key);
    return false;
  }

  /** Many at once, because finding the first key of a Map gets slower with each deletion. */
  private forgetOldest(): void {
    for (const key of this.times.keys()) {
      if (this.times.size <= (3 / 4) * EVENTS_MAX) return;
      this.times.delete(key);
    }
  }
}

/** A small integer, which a Map compares fastest. */
function hashOf({ view, at, keyLength }: StubName): number {
  return tableHash(view, at, keyLength) >> 2;
}
