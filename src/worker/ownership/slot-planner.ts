/**
 * Plans which of this worker's slots are handed to which other term, and determines which term may take
 * slots that have no owner.
 */
import { LIMITS, timeLimits } from '../../platform/limits.ts';
import { placeShards, readMembership } from '../../storage/slots/membership.ts';
import { candidates, servingElsewhere } from '../../storage/slots/placement/candidates.ts';
import { type Placement, TargetOwners } from '../../storage/slots/placement/placement.ts';
import { Successors } from '../../storage/slots/placement/successors.ts';
import type { ClusterRecord, TermRecord, TermState } from '../../storage/slots/records.ts';
import type { ShardsPlan } from '../../storage/slots/shards-plan.ts';
import type { ShardView } from '../shard/view/shard-view.ts';
import type { ShardWith } from '../term/shard-with.ts';
import type { Handovers } from './handover/handovers.ts';

/** The duration of a paced stop, unless half of the request timeout is shorter. */
const PACED_STOP_MS_MAX = 3_000;

interface Shard extends ShardWith<'store' | 'regions' | 'ownedSlots'> {
  readonly handovers: Handovers;
  readonly view: Pick<ShardView, 'owners' | 'slots'>;
}

/** What a plan depends on. */
export interface PlanInputs {
  /** Id of this worker's term. */
  readonly term: string;
  readonly living: ReadonlyMap<string, TermRecord>;
  readonly state: TermState;
  readonly now: number;
}

export class SlotPlanner implements Placement {
  private readonly shard: Shard;
  private readonly process: string;
  /** How long the handovers of a busy worker take in each state. */
  private readonly paceMs: Readonly<Record<TermState, number>>;
  /** The shard's own copies. The plan of this process may differ from that of the shard's other workers. */
  private cluster: ClusterRecord | undefined;
  private shardsPlan: ShardsPlan | undefined;
  /** Who should own each slot, and who should get those of this worker. They differ unless it is serving. */
  private owners = new TargetOwners(new Map(), [], []);
  private targets = this.owners;
  private successors = new Successors(new Map());
  /** The inputs of these three. Undefined if the weights may have changed since. */
  private placedFor: Pick<PlanInputs, 'living' | 'state'> | undefined;
  /** What must stay the same for a while before slots are handed over for balance, and when it changed. */
  private members = '';
  private membersChangedAt = -Infinity;
  private stableMs: number = LIMITS.rebalanceDelayMs;
  /** The inputs of the last plan, serialised for comparison. Empty if there is no plan. */
  private plannedFor = '';

  /**
   * @param process id of this worker's process
   * @param patienceMs how long a stopping process waits for its handovers to make progress
   */
  constructor(shard: Shard, process: string, patienceMs: number) {
    const leaving = Math.min(PACED_STOP_MS_MAX, patienceMs / 2);
    // Nobody can reach the slots of an isolated worker, so they go at once.
    this.paceMs = { serving: LIMITS.pacedRebalanceMs, leaving, isolated: 0 };
    this.shard = shard;
    this.process = process;
  }

  /** Reads the weights of the shards. Call this before each term, since the shard may have been restored. */
  async readWeights(): Promise<void> {
    this.shardsPlan = undefined;
    const { cluster, plan } = await readMembership(this.shard.store);
    this.cluster = cluster;
    this.placedFor = undefined;
    if (plan !== undefined) this.sawPlan(plan);
  }

  /** Called with each copy of the shards plan that is read from the shard. */
  sawPlan(plan: ShardsPlan): void {
    if (plan.version <= (this.shardsPlan?.version ?? 0)) return;
    this.shardsPlan = plan;
    this.placedFor = undefined;
  }

  ownerOf(slot: number): string | undefined {
    return this.owners.ownerOf(slot);
  }

  successorOf(dead: string): string | undefined {
    return this.successors.successorOf(dead);
  }

  /** Forces the next call of `plan` to make a new plan. */
  reset(): void {
    this.plannedFor = '';
  }

  /** Makes a new plan if its inputs have changed. Returns whether it did. */
  plan(inputs: PlanInputs): boolean {
    const { term, living, state, now } = inputs;
    const { ownedSlots, handovers } = this.shard;
    if (this.placedFor?.state !== state || !haveSameStates(this.placedFor.living, living)) this.place(inputs);
    const isLeaving = state !== 'serving';
    const mayMove = isLeaving || now - this.membersChangedAt >= this.stableMs;
    const plannedFor = `${mayMove} ${ownedSlots.size}`;
    if (plannedFor === this.plannedFor) return false;
    this.plannedFor = plannedFor;
    handovers.forgetDead((slot, next) => {
      return living.has(next) || this.shard.view.slots.records.get(slot)?.record.owner === term;
    });
    const moves = new Map<number, string>();
    for (const slot of mayMove ? ownedSlots.keys() : []) {
      const to = this.targets.ownerOf(slot);
      if (to !== undefined && to !== term) moves.set(slot, to);
    }
    // A process that joins receives from all the others at once.
    const givers = isLeaving ? 1 : new Set(Array.from(living.values(), ({ process }) => process)).size - 1;
    handovers.plan(moves, {
      slots: isLeaving ? LIMITS.handoversStoppingMax : LIMITS.handoversOpenMax,
      bytes: LIMITS.handoverBytesMax / Math.max(1, givers),
      ageMs: state === 'isolated' ? Infinity : timeLimits(this.shard.regions.length).stallMs / 2,
    });
    handovers.isUrgent = isLeaving;
    handovers.pace.begin(moves.size, this.paceMs[state], now);
    return true;
  }

  private place({ term, living, state, now }: PlanInputs): void {
    const { regions } = this.shard;
    const all = candidates(living, regions);
    const shards = this.cluster === undefined ? [] : placeShards(this.cluster, this.shardsPlan);
    const receivers = state === 'serving' ? all : servingElsewhere(living, this.process, regions);
    this.owners = new TargetOwners(living, all, shards);
    this.targets = receivers === all ? this.owners : new TargetOwners(living, receivers, shards);
    this.successors = new Successors(living, regions);
    this.placedFor = { living: new Map(living), state };
    this.reset();

    const region = living.get(all[0])?.region;
    this.stableMs = region === living.get(term)?.region ? LIMITS.rebalanceDelayMs : LIMITS.returnHomeMs;
    // The delay begins only when a stopping process has gone, so that a quick restart moves no other slots.
    const leaving = [...living.values()].filter((one) => one.state === 'leaving' && one.region === region);
    if (leaving.length > 0) this.stableMs = Infinity;
    const weights = shards.map(({ name, weight }) => [name, weight]);
    const members = JSON.stringify([receivers.toSorted(), leaving.length, weights]);
    if (members !== this.members) this.membersChangedAt = now;
    this.members = members;
  }

  /** True when this worker has no slot left that another process could take. */
  isHandedOver(living: ReadonlyMap<string, TermRecord>, term: string): boolean {
    if (servingElsewhere(living, this.process).length === 0) return true;
    const { ownedSlots, handovers, view } = this.shard;
    // The records also show slots that this term has been given, and doesn't serve yet.
    return ownedSlots.size === 0 && handovers.openCount === 0 && !view.owners.has(term);
  }
}

function haveSameStates(a: ReadonlyMap<string, TermRecord>, b: ReadonlyMap<string, TermRecord>): boolean {
  if (a.size !== b.size) return false;
  for (const [id, { state }] of a) if (b.get(id)?.state !== state) return false;
  return true;
}
