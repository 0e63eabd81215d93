/**
 * Plans which of this worker's slots are handed to which other term, and determines which term may claim
 * slots that have no owner.
 */
import { LIMITS } from '../../platform/limits.ts';
import { candidates, workerNames, Placement, servingElsewhere } from '../../storage/slots/placement.ts';
import type { TermRecord, TermState } from '../../storage/slots/records.ts';
import type { SlotView } from './slot-view.ts';
import type { ServingShard } from '../serving-shard.ts';

/** What a plan depends on. */
export interface PlanInputs {
  /** Id of this worker's term. */
  readonly term: string;
  readonly living: ReadonlyMap<string, TermRecord>;
  readonly state: TermState;
  /** How often this worker has begun to serve slots. */
  readonly takeovers: number;
  readonly now: number;
}

export class SlotPlanner {
  /** Determines which term may claim a slot that has no living owner. */
  readonly successors = new Placement();
  /** Determines which term should own each slot. */
  private readonly targets = new Placement();
  private readonly shard: ServingShard;
  private readonly process: string;
  private readonly view: SlotView;
  /** How long the handovers of a busy worker take in each state. */
  private readonly paceMs: Readonly<Record<TermState, number>>;
  /** The inputs of the last plan, serialised for comparison. Empty if there is no plan. */
  private plannedFor = '';

  /**
   * @param process id of this worker's process
   * @param stopMs the time limit for the handovers of a stopping process
   */
  constructor(shard: ServingShard, process: string, view: SlotView, stopMs: number) {
    const leaving = Math.min(LIMITS.pacedStopMsMax, stopMs / 2);
    // Nobody can reach the slots of an isolated worker, so they go at once.
    this.paceMs = { serving: LIMITS.pacedRebalanceMs, leaving, isolated: 0 };
    this.shard = shard;
    this.process = process;
    this.view = view;
  }

  /** Forces the next call of `plan` to make a new plan. */
  reset(): void {
    this.plannedFor = '';
  }

  /** Makes a new plan if its inputs have changed. Returns whether it did. */
  plan({ term, living, state, takeovers, now }: PlanInputs): boolean {
    const { ownedSlots, handovers, regions } = this.shard;
    const all = candidates(living, regions);
    const isLeaving = state !== 'serving';
    const names = workerNames(living);
    this.successors.update(all, now, names);
    this.targets.update(isLeaving ? servingElsewhere(living, this.process, regions) : all, now, names);
    const goesHome = living.get(all[0])?.region !== living.get(term)?.region;
    const mayMove = isLeaving || this.targets.isStable(now, goesHome ? LIMITS.returnHomeMs : undefined);
    const plannedFor = `${[...living.keys()].join()} ${all.join()} ${names.size} ${state} ${mayMove} ${ownedSlots.size} ${takeovers}`;
    if (plannedFor === this.plannedFor) return false;
    this.plannedFor = plannedFor;
    handovers.forgetDead((slot, next) => {
      return living.has(next) || this.view.records.get(slot)?.record.owner === term;
    });
    const moves = new Map<number, string>();
    for (const slot of mayMove ? ownedSlots.keys() : []) {
      const to = this.targets.ownerOf(slot);
      if (to !== undefined && to !== term) moves.set(slot, to);
    }
    handovers.plan(moves, isLeaving ? LIMITS.handoversStoppingMax : LIMITS.handoversOpenMax);
    handovers.pace.begin(moves.size, this.paceMs[state], now);
    return true;
  }

  /** True when this worker has no slot left that another process could take. */
  isHandedOver(living: ReadonlyMap<string, TermRecord>): boolean {
    if (servingElsewhere(living, this.process).length === 0) return true;
    return this.shard.ownedSlots.size === 0 && this.shard.handovers.openCount === 0;
  }
}
