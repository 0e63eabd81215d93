/**
 * Takes slots and plans their handovers during a term, according to the worker's view of the shard. The view has
 * a loop of its own, so that it stays current during a long takeover.
 *
 *   wait ──the view is refreshed──► plan ──► take slots, if any may be free ──► wait
 *     └────a slot was handed to this term───────▲
 */
import type { TermRecord, TermState } from '../../storage/slots/records.ts';
import type { WorkerWith } from '../shard/dependencies.ts';
import { Pause } from '../shard/view/pause.ts';
import type { ShardView } from '../shard/view/shard-view.ts';
import type { Term } from '../term/term.ts';
import { type TakingHost, type TakingShard, SlotTaker } from './slot-taker.ts';
import { SlotPlanner } from './slot-planner.ts';

interface Shard extends TakingShard {
  readonly view: ShardView;
  sendDue(): void;
}

type Host = TakingHost & WorkerWith<'process' | 'workers'>;

/** Controls one run of the loop. */
export interface OwnershipObserver {
  /** Call `wake` when this has become false. */
  isWanted(): boolean;
  /** Returns the state that the term shows to the others. */
  beforePlan(): TermState;
  planned(): void;
  failed(error: unknown): void;
}

/** How long a worker waits for the other workers of its process, so that all get their share from the start. */
const WORKERS_MS = 1_000;

export class OwnershipLoop {
  readonly planner: SlotPlanner;
  readonly taker: SlotTaker;

  private readonly shard: Shard;
  private readonly host: Host;
  private readonly pause: Pause;
  /** Where the next pass begins; undefined if none is due. */
  private due: 'plan' | 'take' | undefined;
  /** The revision of the last handover to this term, and what it was when slots were last taken. */
  private given = { at: 0, takenUpTo: 0 };
  /** The terms of the last plan. Undefined while no slots may be taken until the next plan. */
  private planned: ReadonlyMap<string, TermRecord> | undefined;
  private begunAt = 0;

  constructor(shard: Shard, host: Host) {
    this.shard = shard;
    this.host = host;
    this.pause = new Pause(host.clock);
    this.planner = new SlotPlanner(shard, host.process.id, host.requestTimeoutMs);
    this.taker = new SlotTaker(shard, host, shard.view.slots);
  }

  /** Runs for one term. Never rejects. */
  async run(term: Term, observer: OwnershipObserver): Promise<void> {
    this.begunAt = this.host.clock.now();
    this.due = undefined;
    this.planned = undefined;
    this.given = { at: 0, takenUpTo: 0 };
    this.taker.request();
    this.planner.reset();
    this.taker.copies.termBegun(term);
    while (observer.isWanted()) {
      if (this.due === undefined) await this.pause.wait();
      else await this.pass(term, observer).catch((error: unknown) => observer.failed(error));
    }
  }

  /** Call this after each refresh of the view. */
  refreshed(term: Term): void {
    this.taker.arrival.refreshed(term.id);
    this.wake('plan');
  }

  wake(step?: 'plan' | 'take'): void {
    if (this.due !== 'plan') this.due = step ?? this.due;
    this.pause.end();
  }

  /** Slots that were handed to this term are taken at once, and others after the next refresh. */
  ownersChanged(slots: readonly number[]): void {
    const { view, handovers, currentTerm } = this.shard;
    let canHandOverMore = false;
    for (const slot of slots) {
      const { record, modRevision = 0 } = view.slots.records.get(slot) ?? {};
      const named = record?.owner ?? record?.next ?? '';
      // An attempt visits all records, which is wasted on a slot that passes between two other terms.
      if (named === currentTerm?.id || !this.planned?.has(named)) this.taker.request();
      if (record === undefined || currentTerm === undefined) continue;
      if (handovers.recordChanged(slot, record, currentTerm.id)) canHandOverMore = true;
      if (record.owner !== null || record.next !== currentTerm.id) continue;
      this.given.at = Math.max(this.given.at, modRevision);
      // A share of a load comes in many transactions, and should read its journals only once.
      if (record.segments.length === 0) this.wake('take');
    }
    if (this.taker.isDue) view.reschedule();
    if (canHandOverMore) this.shard.sendDue();
  }

  /** True while other workers of this process are about to begin their terms. */
  get areWorkersMissing(): boolean {
    if (this.host.clock.now() - this.begunAt > WORKERS_MS) return false;
    const own = [...this.shard.view.terms.living.values()].filter(
      ({ process }) => process === this.host.process.id,
    );
    return new Set(own.map(({ lane }) => lane)).size < this.host.workers;
  }

  private async pass(term: Term, observer: OwnershipObserver): Promise<void> {
    const { due } = this;
    this.due = undefined;
    if (due === 'plan') this.plan(term, observer);
    if (this.planned === undefined || !this.taker.isDue) return;
    if (observer.isWanted()) await this.take(term, this.planned);
    this.shard.view.reschedule();
  }

  private plan(term: Term, observer: OwnershipObserver): void {
    const { shard, planner, taker } = this;
    const { living, revision } = shard.view.terms;
    // Terms from before a handover may not show that the giver is leaving, and its slots would go back.
    this.planned = revision < this.given.takenUpTo ? undefined : living;
    if (this.planned === undefined) return shard.view.wake();
    const state = observer.beforePlan();
    if (planner.plan({ term: term.id, living, state, now: this.host.clock.now() })) {
      taker.request();
      shard.sendDue();
    }
    taker.prepare(living);
    observer.planned();
  }

  private async take(term: Term, living: ReadonlyMap<string, TermRecord>): Promise<void> {
    try {
      await this.taker.take(term, living, this.planner, this.areWorkersMissing);
    } finally {
      this.given.takenUpTo = this.given.at;
    }
  }
}
