/**
 * Works out who held a lock at a time from a trail that may begin after a grant and may have gaps. The list of
 * holders is complete if one of these holds:
 *
 *   looking back      the events lead, without a gap, to an exclusive claim or to the start of the trail
 *   looking forward   the events lead, without a gap, to the present, and the present holders are known
 *   at capacity       the holders found so far exclude any further holder
 *
 * All three rely on the times of the two events around the given time. If a clock has stepped so that either is out of
 * order with the lock's other events, the time has no certain position in the trail, and no holder is known.
 *
 * If many events have followed that time, the search begins shortly after it instead of at the present. Only a
 * semaphore or shared lock can need everything since then, because no event lists all its holders.
 */
import type { ShownEvent } from '../../protocol/responses.ts';

export type Claim = Pick<ShownEvent, 'fencingToken' | 'mode' | 'limit' | 'permits' | 'owner' | 'principal'>;

export interface Trail {
  /** The events of one lock and the gaps of its slot, newest first. */
  readonly events: AsyncIterable<ShownEvent>;
  /** Returns the events again, but only those whose time is `from` or later. Those that follow `last` may be missing. */
  eventsFrom(from: string, last: ShownEvent): AsyncIterable<ShownEvent>;
  /**
   * Returns the events again, beginning with the last one whose time is not after `to`. From there on it leaves none
   * out, whatever their times. Without this function, every search begins at the present.
   */
  readonly eventsUpTo?: (to: string | undefined) => AsyncIterable<ShownEvent>;
  /** The present, with a margin for skew. A later time comes from a wrong clock. */
  readonly latestTime: string;
  /** The last event of the slot that has been removed, if that is known. */
  readonly lastRemoved?: { readonly number: number; readonly day: string } | undefined;
  /**
   * The holders just before the events were read. It is `unknown` if they could not be read or the trail
   * lags, so that the newest events may be missing. It is undefined if this kind of trail has no access to
   * the holders.
   */
  readonly holdersNow?: readonly Claim[] | 'unknown';
  /** Events before this time may be missing without a `gap`. */
  readonly completeSince?: string;
  /**
   * Returns whether the trail reaches back to the slot's first event. Called only if the events leave the
   * result open.
   */
  hasBeginning?(): Promise<boolean>;
}

export interface HeldClaim {
  readonly claim: Claim;
  /** undefined if the trail begins after the grant. */
  granted: ShownEvent | undefined;
  readonly ended: ShownEvent | undefined;
}

export interface HoldersAt {
  /** Claims that certainly held the lock, newest first. */
  readonly holders: readonly HeldClaim[];
  /** True if there was no other holder. */
  readonly complete: boolean;
  readonly gaps: readonly ShownEvent[];
  /** Why a wrong clock, a log that is behind or the trails of several clusters leave the result open, if they do. */
  readonly ambiguity?: string;
}

const ENDS: ReadonlySet<string> = new Set(['released', 'expired', 'forced']);

/** Reading this many events costs about as much as another query. */
const NEAR_EVENTS = 1_000;
/** A search near the given time first begins this long after it, and then `WINDOW_GROWTH` times later each time. */
const FIRST_WINDOW_MS = 16;
const WINDOW_GROWTH = 8;

/** @param at a time in the ISO format of the events */
export async function holdersAt(trail: Trail, at: string, nearEvents = NEAR_EVENTS): Promise<HoldersAt> {
  const search = await findAround(trail, at, nearEvents);
  const ambiguity = await findWrongTime(trail, search);
  if (ambiguity !== undefined) return { holders: [], complete: false, gaps: search.gaps, ambiguity };
  const complete = search.isComplete || (search.canLookBack && ((await trail.hasBeginning?.()) ?? false));
  const holders = [...search.holders].sort(([a], [b]) => b - a).map(([, holder]) => holder);
  return { holders, complete, gaps: search.gaps };
}

async function findAround(trail: Trail, at: string, nearEvents: number): Promise<Search> {
  const { eventsUpTo } = trail;
  const recent = new Search(trail, at);
  const isFar = (): boolean => eventsUpTo !== undefined && recent.laterEvents >= nearEvents;
  if ((await recent.read(trail.events, isFar)) === 'ended' || eventsUpTo === undefined) return recent;
  // The events that a window leaves out could hide changes of the present holders.
  const { holdersNow: _now, ...past } = trail;
  for (
    let ms = FIRST_WINDOW_MS;
    Date.parse(at) + ms < Date.parse(recent.earliestAfter);
    ms *= WINDOW_GROWTH
  ) {
    const near = new Search(past, at);
    const events = eventsUpTo(new Date(Date.parse(at) + ms).toISOString());
    await near.read(events, () => near.after === undefined || near.earlierEvents >= nearEvents);
    if (near.after === undefined) continue;
    if (near.earlierEvents >= nearEvents || !near.isComplete) break;
    if ([...near.holders.values()].every(({ ended }) => ended !== undefined)) return near;
  }
  const whole = new Search(trail, at);
  await whole.read(eventsUpTo(undefined));
  return whole;
}

/** Describes why the time of an event next to `at` can't be trusted, if there is a reason. */
async function findWrongTime(
  trail: Trail,
  { before, after, earliestAfter }: Search,
): Promise<string | undefined> {
  const stepped = ({ number, time }: ShownEvent, why: string): string =>
    `a clock was wrong: event ${number} has the time ${time}, ${why}`;
  if (after !== undefined && after.time > earliestAfter)
    return stepped(
      after,
      after.time > trail.latestTime ? 'which is in the future' : `but a later one has ${earliestAfter}`,
    );
  if (before === undefined) return undefined;
  const { lastRemoved: removed, latestTime } = trail;
  if (removed !== undefined && removed.number > before.number && removed.day < before.time.slice(0, 10))
    return stepped(
      before,
      `but later ones have left with their day; if S3 has it, run holdfast audit restore ${removed.day}`,
    );
  for await (const { number, time } of trail.eventsFrom(before.time, before))
    if (number < before.number && time > before.time && time <= latestTime)
      return stepped(before, `but an earlier one has ${time}`);
  return undefined;
}

class Search {
  /** Keyed by fencing token. */
  readonly holders = new Map<number, HeldClaim>();
  readonly gaps: ShownEvent[] = [];
  /** The last event whose time is not after `at`, and the event that follows it. */
  before: ShownEvent | undefined;
  after: ShownEvent | undefined;
  /** The earliest time among the events from `after` on, and the present. */
  earliestAfter: string;
  /** How many events have been added up to `after`, and from `before` on. */
  laterEvents = 0;
  earlierEvents = 0;
  private readonly trail: Trail;
  private readonly at: string;
  /** Claims that existed after `at`, and for which no grant after `at` has been seen. */
  private readonly later = new Map<number, HeldClaim>();
  private readonly endedBefore = new Set<number>();
  /** Every change between `at` and the present holders is in the trail. */
  private reachesPresent: boolean;
  /** No event is missing between `at` and the event that was added last. */
  private isUnbroken: boolean;
  private hasReachedExclusive = false;

  constructor(trail: Trail, at: string) {
    this.trail = trail;
    this.at = at;
    this.earliestAfter = trail.latestTime;
    const { holdersNow } = trail;
    this.reachesPresent = typeof holdersNow === 'object';
    this.isUnbroken = holdersNow !== 'unknown';
    for (const claim of typeof holdersNow === 'object' ? holdersNow : [])
      this.later.set(claim.fencingToken!, { claim, granted: undefined, ended: undefined });
  }

  /** Adds events until older ones cannot change the result, or `givesUp` after one of them. */
  async read(
    events: AsyncIterable<ShownEvent>,
    givesUp = (): boolean => false,
  ): Promise<'ended' | 'gave up'> {
    for await (const event of events) {
      if (this.add(event)) break;
      if (givesUp()) return 'gave up';
    }
    return 'ended';
  }

  /** Adds the next older event. Returns true if events older than this one cannot change the result. */
  private add(event: ShownEvent): boolean {
    // A firing's event has the token of its attempt even if that claim has ended.
    const token = event.event === 'firing' ? undefined : event.fencingToken;
    const isGap = event.event === 'gap';
    if (isGap && event.why !== 'before') this.gaps.push(event);
    if (!this.hasPassed && event.time > this.at) {
      this.after = event;
      this.laterEvents++;
      if (event.time < this.earliestAfter) this.earliestAfter = event.time;
      // A gap has the time of its end. It began at some time after the previous event.
      this.isUnbroken = !isGap;
      if (isGap) this.reachesPresent = false;
      else if (token !== undefined) this.addLater(event, token);
      return false;
    }
    if (!this.hasPassed) this.pass(event);
    this.earlierEvents++;
    if (isGap || event.time < (this.trail.completeSince ?? '')) this.isUnbroken = false;
    if (token !== undefined) this.addEarlier(event, token);
    const isExclusive = token !== undefined && event.mode === undefined;
    // All claims before an exclusive one had ended when it was granted.
    if (isExclusive && event.event !== 'renewed') return true;
    return this.isComplete && [...this.holders.values()].every(({ granted }) => granted !== undefined);
  }

  private get hasPassed(): boolean {
    return this.before !== undefined;
  }

  get isComplete(): boolean {
    const claims = [...this.holders.values()].map(({ claim }) => claim);
    const taken = claims.reduce((sum, { permits = 1 }) => sum + permits, 0);
    if (claims.some(({ mode, limit }) => mode === undefined || limit === taken)) return true;
    return this.hasPassed && this.later.size === 0 && (this.reachesPresent || this.hasReachedExclusive);
  }

  get canLookBack(): boolean {
    return this.hasPassed && this.isUnbroken && this.later.size === 0;
  }

  private addLater(event: ShownEvent, token: number): void {
    const { heldMs } = event;
    if (event.event === 'granted') {
      this.later.delete(token);
      this.holders.delete(token);
      return;
    }
    if (event.event === 'downgraded') {
      // Before this event the claim was exclusive.
      const claims = this.holders.has(token) ? this.holders : this.later;
      const claim = { ...claimOf(event), mode: undefined };
      claims.set(token, { claim, granted: undefined, ended: claims.get(token)?.ended });
      return;
    }
    const held = {
      claim: claimOf(event),
      granted: undefined,
      ended: ENDS.has(event.event) ? event : undefined,
    };
    if (held.ended === undefined && (this.later.has(token) || this.holders.has(token))) return;
    this.later.delete(token);
    // `heldMs` was measured by a different clock, so the grant event, if one turns up, overrides this
    // estimate.
    const wasHeld = heldMs !== undefined && Date.parse(event.time) - heldMs <= Date.parse(this.at);
    (wasHeld ? this.holders : this.later).set(token, held);
  }

  /** Called with the last event at or before `at`. */
  private pass(event: ShownEvent): void {
    this.before = event;
    for (const [token, held] of this.later) {
      // A fencing token is the number of its grant. A higher one was granted in a gap, at an unknown time.
      if (token > event.number) continue;
      this.holders.set(token, held);
      this.later.delete(token);
    }
  }

  private addEarlier(event: ShownEvent, token: number): void {
    if (ENDS.has(event.event)) this.endedBefore.add(token);
    else if (this.isUnbroken && !this.endedBefore.has(token) && !this.holders.has(token)) {
      // The claim is gone, but the trail has no end for it. So a gap follows that has not been recorded yet.
      if (this.reachesPresent) this.reachesPresent = this.isUnbroken = false;
      else this.holders.set(token, { claim: claimOf(event), granted: undefined, ended: undefined });
    }
    const holder = this.holders.get(token);
    if (holder !== undefined && event.event === 'granted') holder.granted = event;
    if (this.isUnbroken && event.mode === undefined) this.hasReachedExclusive = true;
  }
}

function claimOf({ fencingToken = 0, mode, limit, permits, owner, principal }: ShownEvent): Claim {
  return { fencingToken, mode, limit, permits, owner, principal };
}
