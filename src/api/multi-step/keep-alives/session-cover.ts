/**
 * Renews or ends the stubs of a wide session with one op per term. The op is routed like any other, to one of
 * the term's slots, and its response names all slots that it has covered. So a stale map of owners costs
 * another step, but can't leave a slot out.
 *
 *   slots are left ─► one op to each of their owners ─► covered, or unreachable: no longer left
 *         ▲───────────────────────────────────────────┘
 *
 * An older version responds for one slot only. The other slots of its term then get one op each.
 */
import { CODES } from '../../../platform/errors.ts';
import { Op, OpFlag } from '../../../platform/op.ts';
import { SlotSet } from '../../../platform/slot-set.ts';
import { type OpResponse, Section } from '../../../protocol/binary/response.ts';
import { readCoverage } from '../../../protocol/binary/session-slots.ts';
import { promisedUntil } from '../claim-times.ts';
import { fanOut } from '../fan-out.ts';
import { type InternalCalls, RetryOn } from '../internal-calls.ts';

/** What the stubs of a session have responded. */
export class StubResults {
  /** The earliest expiry, on this process's clock. A term's response has none: it grants a full TTL. */
  until = Infinity;
  locks = 0;
  isLost = false;
  isUnreachable = false;

  /** Adds the response of a single stub. Returns false if there is no such stub. */
  add(response: OpResponse, receivedAt: number): boolean {
    if (response.code === CODES.session_ended.wire) return false;
    if (response.code !== 0) this.isUnreachable = true;
    else {
      this.until = Math.min(this.until, promisedUntil(response, receivedAt));
      if (response.sections & Section.queue) this.locks += response.queueLength;
    }
    return true;
  }
}

export interface CoverSettings {
  readonly calls: InternalCalls;
  /** Each slot is removed when it is done. */
  readonly slots: SlotSet;
  readonly results: StubResults;
  readonly receivedAt: number;
  /** Fills `op` with the op for the stub in this slot. If `isWide`, it is for the slot's whole term. */
  fill(op: Op, slot: number, isWide: boolean): void;
  finished(): void;
}

interface Target {
  readonly slot: number;
  /** The slots that are thought to have the same owner. undefined: the op is for this slot alone. */
  readonly group: SlotSet | undefined;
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
  private singles: Target[] = [];
  private isFirstStep = true;

  constructor(settings: CoverSettings) {
    this.settings = settings;
  }

  step(): void {
    const { calls, receivedAt, results, fill, finished } = this.settings;
    const items = results.isLost ? [] : this.takeTargets();
    if (items.length === 0) return finished();
    if (calls.clock.now() >= receivedAt + calls.requestTimeoutMs) {
      results.isUnreachable = true;
      return finished();
    }
    fanOut({
      items,
      send: ({ slot, group }, done) => {
        fill(op, slot, group !== undefined);
        if (group !== undefined) op.flags |= OpFlag.wide;
        calls.callAt(slot, op, RetryOn.shed, done);
      },
      responded: (target, { response }) => this.responded(target, response),
      finished: () => this.step(),
    });
  }

  private takeTargets(): Target[] {
    const { calls, slots } = this.settings;
    const targets = this.singles;
    this.singles = [];
    ungrouped.addAll(slots);
    for (const slot of ungrouped) {
      const group = calls.slots.map.slotsWithOwnerOf(slot);
      ungrouped.subtract(group);
      targets.push({ slot: this.isFirstStep ? slot : middleOf(slots, group), group });
    }
    this.isFirstStep = false;
    return targets;
  }

  private responded({ slot, group }: Target, response: OpResponse): void {
    const { slots, results, receivedAt } = this.settings;
    const coverage = readCoverage(response);
    if (coverage === undefined) {
      results.add(response, receivedAt);
      if (group === undefined) return;
      slots.delete(slot);
      if (response.code === 0 || response.code === CODES.session_ended.wire)
        for (const other of group) if (slots.has(other)) this.singles.push({ slot: other, group: undefined });
      slots.subtract(group);
    } else if (coverage.slots === undefined) results.isLost = true;
    else {
      slots.subtract(coverage.slots);
      // A term that gains slots meanwhile responds twice.
      if (!this.covered.overlaps(coverage.slots)) results.locks += coverage.locks;
      this.covered.addAll(coverage.slots);
    }
  }
}
