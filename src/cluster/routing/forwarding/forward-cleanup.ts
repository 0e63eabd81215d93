/**
 * Ends forwards that will never get a response: forwards to a term that has ended, and waits and
 * watches at a process that no longer owns their slot. A wait or watch can complete at any time, so no
 * timeout would end it.
 */
import type { Clock } from '../../../platform/clock.ts';
import type { TermInfo } from '../../../worker/channel/messages.ts';
import { LIMITS } from '../../../platform/limits.ts';
import type { Forwarder } from './forwarder.ts';
import type { OpenForwards } from './open-forwards.ts';
import type { OwnerMap, Term } from '../owner-map.ts';

/**
 * How long to wait for an ended term's last responses. Other processes may notice the end this much
 * later.
 */
const LATE_RESPONSES_MS = LIMITS.termPollMs;

export class ForwardCleanup {
  private readonly clock: Clock;
  private readonly map: OwnerMap;
  private readonly forwards: OpenForwards;
  private readonly forwarder: () => Forwarder;
  /** For each process, the slots that it has lost since the last `endMoved`. */
  private moved = new Map<string, Set<number>>();

  constructor(clock: Clock, map: OwnerMap, forwards: OpenForwards, forwarder: () => Forwarder) {
    this.clock = clock;
    this.map = map;
    this.forwards = forwards;
    this.forwarder = forwarder;
  }

  /** Abandons the term's forwards after a delay, because its last rejections may still be in flight. */
  termEnded({ id, process }: TermInfo): void {
    const owned = this.map.slotsOf(id);
    if (owned.size > 0) this.forwarder().endWaitsAndWatches(process, owned);
    if (this.forwards.slotsTo(id).size === 0) return;
    this.clock.after(LATE_RESPONSES_MS, () => {
      const slots = this.forwards.slotsTo(id);
      if (slots.size > 0 && this.map.alive(id) === undefined) this.forwarder().abandon(process, slots);
    });
  }

  /** `owner` lost the slot. */
  slotMoved(slot: number, owner: Term): void {
    const { info } = owner;
    if (info === undefined || this.map.isOwn(owner)) return;
    const slots = this.moved.get(info.process) ?? new Set();
    this.moved.set(info.process, slots.add(slot));
  }

  /** Ends the waits and watches of all moved slots, with one call for each process. */
  endMoved(): void {
    if (this.moved.size === 0) return;
    const { moved } = this;
    this.moved = new Map();
    for (const [process, slots] of moved) this.forwarder().endWaitsAndWatches(process, slots);
  }
}
