/**
 * Renews or ends the stubs of a wide session with one op per term. The op is routed like any other, to one of
 * the term's slots, and its response names all slots that it has covered. So a stale map of owners costs
 * another step, but can't leave a slot out.
 *
 *   slots are left ─► one op to each of their owners ─► covered, or unreachable: no longer left
 *         ▲───────────────────────────────────────────┘
 */
import { KindFlag, Op } from '../../../platform/op.ts';
import { SlotSet } from '../../../platform/slot-set.ts';
import { readForced } from '../../../protocol/binary/trailers.ts';
import { readCoverage } from '../../../protocol/binary/session-slots.ts';
import { fanOut } from '../fan-out.ts';
import { type InternalCalls, type Reply, RetryOn } from '../internal-calls.ts';
import { combine, LOST, NO_STUBS, type Renewal, renewalOfStub, UNREACHABLE } from './renewal.ts';

export interface CoverSettings {
  readonly calls: InternalCalls;
  /** Each slot is removed when it is done. */
  readonly slots: SlotSet;
  readonly receivedAt: number;
  /** Fills `op` with the op for this slot's whole term. */
  fill(op: Op, slot: number): void;
  finished(renewal: Renewal): void;
}

interface Target {
  readonly slot: number;
  /** The slots that are thought to have the same owner. */
  readonly group: SlotSet;
}

const op = new Op();
/** Empty between uses. */
const ungrouped = new SlotSet();

export function cover(settings: CoverSettings): void {
  new Cover(settings).step();
}

/**
 * Slots leave a term in the order of their numbers. Ops for the first or last of them would follow it to its next
 * owner, step after step, and reach the others only when the whole handover is over.
 */
function middleOf(left: SlotSet, group: SlotSet): number {
  const slots = [...left].filter((slot) => group.has(slot));
  return slots[slots.length >> 1];
}

class Cover {
  private readonly settings: CoverSettings;
  private readonly covered = new SlotSet();
  private renewal = NO_STUBS;
  private isFirstStep = true;

  constructor(settings: CoverSettings) {
    this.settings = settings;
  }

  step(): void {
    const { calls, receivedAt, fill, finished } = this.settings;
    const items = this.renewal.result === 'lost' ? [] : this.takeTargets();
    if (items.length === 0) return finished(this.renewal);
    if (calls.clock.now() >= receivedAt + calls.requestTimeoutMs)
      return finished(combine(this.renewal, UNREACHABLE));
    fanOut({
      items,
      send: ({ slot }, done) => {
        fill(op, slot);
        op.set(KindFlag.wholeTerm);
        calls.callAt(slot, op, RetryOn.shed, done);
      },
      responded: (target, reply) => {
        this.renewal = combine(this.renewal, this.tickOff(target, reply));
      },
      finished: () => this.step(),
    });
  }

  private takeTargets(): Target[] {
    const { calls, slots } = this.settings;
    const targets: Target[] = [];
    ungrouped.addAll(slots);
    for (const slot of ungrouped) {
      const group = calls.slots.map.slotsWithOwnerOf(slot);
      ungrouped.subtract(group);
      targets.push({ slot: this.isFirstStep ? slot : middleOf(slots, group), group });
    }
    this.isFirstStep = false;
    return targets;
  }

  /** Removes the slots that the response has settled. Returns what it says about their stubs. */
  private tickOff({ slot, group }: Target, reply: Reply): Renewal {
    const { response, source } = reply;
    const { slots, receivedAt } = this.settings;
    const coverage = readCoverage(response);
    if (coverage !== undefined) {
      if (coverage.slots === undefined) return LOST;
      slots.subtract(coverage.slots);
      // A term that gains slots meanwhile responds twice.
      const locks = this.covered.overlaps(coverage.slots) ? 0 : coverage.locks;
      this.covered.addAll(coverage.slots);
      // A term grants a full TTL.
      return { result: 'renewed', until: Infinity, locks, forced: readForced(source, response) ?? [] };
    }
    const renewal = renewalOfStub(reply, receivedAt);
    slots.delete(slot);
    slots.subtract(group);
    // Without a coverage, nothing shows that the other slots of the group were renewed.
    return renewal.result === 'renewed' ? UNREACHABLE : renewal;
  }
}
