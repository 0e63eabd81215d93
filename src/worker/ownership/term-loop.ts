/**
 * The background loop of one worker on one shard. It begins a term, polls the living terms, triggers
 * claims and handovers of slots, and begins a new term when the old one is over. No request passes
 * through this loop.
 *
 *   begin a term ──► read the living terms ──► plan ──► claim slots ──► pause ─┐
 *     ▲                ▲                                  ▲                     │
 *     │                └── every termPoll(Alone)Ms ───────┼─────────────────────┤
 *     │                      a slot was handed to this term ────────────────────┤
 *     └── the term is over: its key is gone, as a read or a commit showed ─────┘
 */
import type { Clock } from '../../platform/clock.ts';
import { LIMITS } from '../../platform/limits.ts';
import type { ShardStore } from '../../storage/store.ts';
import { EMPTY } from '../../storage/slots/halt.ts';
import {
  EVICTED_PREFIX,
  type MovedRecord,
  PLAN_KEY,
  type SlotRecord,
  type TermRecord,
  type TermState,
} from '../../storage/slots/records.ts';
import { decodePlan } from '../../storage/slots/shards-plan.ts';
import { newTermId } from '../../storage/slots/successors.ts';
import { OlderCopyDetector, ShardHalted } from '../maintenance/older-copy.ts';
import { PlanRepair } from '../maintenance/plan-repair.ts';
import { StorageSpace } from '../maintenance/storage-space.ts';
import { ShardTtls } from '../maintenance/shard-ttls.ts';
import { endAbandonedTerms } from './abandoned-terms.ts';
import { EvictionDefence } from './eviction-defence.ts';
import { Evictor } from '../takeover/evictor.ts';
import type { OwnedSlot } from './owned-slot.ts';
import { Queries } from './queries.ts';
import { SlotClaimer } from '../takeover/slot-claimer.ts';
import { SlotPlanner } from './slot-planner.ts';
import { SlotView } from './slot-view.ts';
import { readTerms, type SeenTerms } from '../takeover/takeover.ts';
import { Term } from './term.ts';
import type { ServingShard } from '../serving-shard.ts';
import type { WorkerHost } from '../worker-host.ts';
import { BACKGROUND_TASKS } from '../maintenance/background-tasks.ts';
import { Scheduler } from '../maintenance/scheduler.ts';
import { TaskHealth } from '../maintenance/task-health.ts';

/**
 * How long a worker waits for the other workers of its process, so that all get their share from the
 * start.
 */
const WORKERS_MS = 1_000;
const WORKERS_POLL_MS = 20;
const POSITION_EFFECT = 'a restore of the shard while no process runs could go unnoticed';
const TAKEOVER_EFFECT = 'slots are not claimed or loaded, so their locks are unavailable';

export class TermLoop {
  readonly view: SlotView;
  readonly space: StorageSpace;
  readonly tasks: Scheduler;
  private readonly shard: ServingShard;
  private readonly host: WorkerHost;
  private readonly store: ShardStore;
  private readonly clock: Clock;
  private readonly olderCopy: OlderCopyDetector;
  private readonly ttls: ShardTtls;
  private readonly planRepair: PlanRepair;
  private readonly planner: SlotPlanner;
  private readonly claimer: SlotClaimer;
  private readonly takeover: TaskHealth;
  private readonly position: TaskHealth;
  private readonly queries: Queries;
  private readonly evictor: Evictor;
  private readonly defence: EvictionDefence;
  private living: ReadonlyMap<string, TermRecord> = new Map();
  /** The state that the process has asked for. `state` differs from it during a probation. */
  private requestedState: TermState = 'serving';
  private state: TermState = 'serving';
  private stateSetAt = -Infinity;
  private stopped = false;
  private endPause: (() => void) | undefined;
  /** Skip the next pause. */
  private skipPause = false;
  private begunAt = 0;
  /** The main thread's heartbeat when the last term was found to be over; undefined while there is a term. */
  private heartbeatAtEnd: number | undefined;
  /** Number of terms begun so far. */
  private terms = 0;
  private lastTerm: Term | undefined;
  private haltReported: 'no' | 'halted' | 'accepted' = 'no';
  /** When the terms were last read. */
  private readAt = -Infinity;
  private isOldest = false;
  private ended: Promise<void> | undefined;

  constructor(shard: ServingShard, host: WorkerHost) {
    this.shard = shard;
    this.host = host;
    this.store = shard.store;
    this.clock = host.clock;
    this.space = new StorageSpace(shard.store, shard.publisher === undefined ? undefined : shard.report);
    this.view = new SlotView(shard.store, host.clock, {
      ownersChanged: (slots) => this.ownersChanged(slots),
      keyWritten: (key, value) => this.keyWritten(key, value),
    });
    this.olderCopy = new OlderCopyDetector(shard.store, this.view, host.clock, host.dependencies.positions);
    this.ttls = new ShardTtls(shard, host);
    this.planRepair = new PlanRepair(shard.store, host);
    this.planner = new SlotPlanner(shard, host.process.id, this.view, host.requestTimeoutMs);
    this.claimer = new SlotClaimer(shard, host, this.view);
    this.queries = new Queries(shard, host);
    this.evictor = new Evictor(shard, host);
    this.defence = new EvictionDefence(shard, host);
    const { view, space, ttls, planRepair } = this;
    const tasks = BACKGROUND_TASKS.map((create) =>
      create({ shard, host, view, space, ttls, planRepair, isOldest: () => this.isOldest }),
    );
    this.tasks = new Scheduler(tasks, host.clock, shard.report);
    this.takeover = new TaskHealth('takeover', TAKEOVER_EFFECT, host.clock, shard.report);
    this.position = new TaskHealth('position', POSITION_EFFECT, host.clock, shard.report);
  }

  /** The living terms as of the last read. */
  get livingTerms(): ReadonlyMap<string, TermRecord> {
    return this.living;
  }

  /** Called when the term detects that the store was replaced by an older copy. */
  storeIsOlder(how: string): void {
    this.olderCopy.report(how);
  }

  run(): Promise<void> {
    this.ended = this.loop();
    return this.ended;
  }

  /** Reads the terms again at once. */
  wake(): void {
    this.readAt = -Infinity;
    this.resume();
  }

  kill(): void {
    this.stopped = true;
    this.tasks.stop();
    this.claimer.stop();
    this.evictor.stop();
    this.view.close();
    this.wake();
  }

  /** Called when the set of served slots has changed, so that handovers are planned again. */
  slotsChanged(): void {
    this.planner.reset();
  }

  /** Called when the front suspects other processes than before. */
  suspectsChanged(): void {
    this.evictor.update();
  }

  /** While the state is not `serving`, this worker's slots go to other processes. `leaving` is final. */
  setState(state: TermState): void {
    if (this.requestedState !== 'leaving') this.requestedState = state;
    this.applyState();
  }

  private applyState(): void {
    // Every version knows that an isolated term gets no slots.
    const isBarred = this.requestedState === 'serving' && this.defence.isOnProbation;
    const state = isBarred ? 'isolated' : this.requestedState;
    if (this.state === state) return;
    this.state = state;
    this.stateSetAt = this.clock.now();
    this.shard.currentTerm?.setState(state);
    this.shard.commitTermRecord();
    this.wake();
  }

  /** True when this worker has no slot left that another process could take. */
  get isHandedOver(): boolean {
    if (this.shard.currentTerm === undefined) return true;
    // A list of terms from before the state change may lack a process that has just started.
    return this.readAt >= this.stateSetAt && this.planner.isHandedOver(this.living);
  }

  /** Ends the term, so that another process can take over at once. */
  async stop(): Promise<void> {
    this.kill();
    await this.ended;
    const term = this.shard.currentTerm;
    if (term === undefined) return;
    this.shard.loseTerm();
    await this.deleteTerm(term);
    await this.olderCopy.remembered;
  }

  /** Called when a commit of this worker has written the records of these slots. */
  recordsWritten(ownedSlots: readonly OwnedSlot[], revision: number): void {
    const records: [number, SlotRecord][] = [];
    const moves: [number, MovedRecord][] = [];
    for (const { slot, record, moving } of ownedSlots) {
      if (moving === undefined) records.push([slot.number, record]);
      else moves.push([slot.number, moving.record]);
    }
    this.view.recordsWritten(records, revision);
    this.view.movesWritten(moves, revision);
  }

  private async loop(): Promise<void> {
    while (!this.stopped) {
      this.skipPause = false;
      try {
        if (this.shard.currentTerm === undefined && this.isMainThreadAlive()) await this.begin();
        const term = this.shard.currentTerm;
        if (term !== undefined && this.untilReadMs() <= 0) await this.refreshTerms(term);
        if (term !== undefined && this.claimer.isDue)
          await this.ttls.beforeClaims(this.view.records.values());
        if (term !== undefined && this.claimer.isDue && this.shard.currentTerm === term && !this.stopped)
          await this.claim(term);
      } catch (error) {
        this.claimer.request();
        this.readAt = this.clock.now();
        this.view.distrust();
        if (error instanceof ShardHalted && error.servedAt !== undefined)
          this.shard.report.waiting(error.servedAt);
        else this.shard.report.readFailed(error);
        if (error instanceof ShardHalted) this.reportHalt(error);
        else this.shard.report.log('debug', 'the shard could not be read', error);
      }
      if (!this.stopped) await this.pause();
    }
  }

  private async claim(term: Term): Promise<void> {
    try {
      const error = await this.claimer.claim(term, this.living, this.planner, this.areWorkersMissing());
      if (error === undefined) this.takeover.succeeded();
      else this.takeover.failed(error);
    } catch (error) {
      this.takeover.failed(error);
      throw error;
    }
  }

  /**
   * A term ends early when the main thread stalls. Beginning a new term before that thread makes progress
   * again would take slots away from processes that can serve them.
   */
  private isMainThreadAlive(): boolean {
    const heartbeat = this.host.dependencies.mainHeartbeat();
    if (this.terms > 0) this.heartbeatAtEnd ??= heartbeat;
    return heartbeat !== this.heartbeatAtEnd;
  }

  /**
   * Logs that the shard is halted, and again when an operator has accepted its data. One worker per
   * process does this.
   */
  private reportHalt({ message, servedAt }: ShardHalted): void {
    const { report, publisher, store } = this.shard;
    const state = servedAt === undefined ? 'halted' : 'accepted';
    if (this.haltReported === state) return;
    this.haltReported = state;
    if (publisher === undefined) return;
    if (servedAt !== undefined) {
      const seconds = Math.ceil((servedAt - this.clock.now()) / 1_000);
      return report.log('info', `the shard was accepted as it is, and will be served in ${seconds} s`);
    }
    if (message.includes(EMPTY)) {
      const hint = 'docs/operating/recovery.md, "A shard that lost its members"';
      return report.log('error', `the shard is ${message}, so nothing is granted there (${hint})`);
    }
    report.log(
      'error',
      `the shard is ${message}. It was restored from a backup, or started on an older copy of its data, ` +
        'so nothing is granted there. If there is no newer data, run: ' +
        `holdfast shards restored ${store.name} (docs/operating/recovery.md, "A shard that went back in time")`,
    );
  }

  private async begin(): Promise<void> {
    if (this.lastTerm !== undefined) this.olderCopy.recordOwnTerm(this.lastTerm);
    this.lastTerm = undefined;
    await this.olderCopy.checkBeforeTerm();
    await this.planner.readWeights();
    // Clean up before each attempt, so that abandoned terms don't pile up while the disk is slow.
    if (!this.store.engine.isShared) await this.endAbandoned((await readTerms(this.store)).living);
    const { process, worker, keeper, randomHex } = this.host.dependencies;
    const identity = { process, worker, id: newTermId(process.address, worker, randomHex) };
    const term = await Term.begin(this.store, this.clock, this.shard.observer, keeper, identity);
    this.begunAt = this.clock.now();
    this.terms++;
    this.lastTerm = term;
    this.haltReported = 'no';
    this.heartbeatAtEnd = undefined;
    this.readAt = -Infinity;
    this.claimer.request();
    this.planner.reset();
    this.view.distrust();
    this.ttls.begin();
    this.shard.begin(term);
    if (this.state !== 'serving') {
      term.setState(this.state);
      this.shard.commitTermRecord();
    }
    this.shard.report.log('info', 'term begun', undefined, { term: term.id });
    this.evictor.update();
  }

  /** Reads which terms are living, and acts on what has changed. */
  private async refreshTerms(term: Term): Promise<void> {
    const now = this.clock.now();
    this.olderCopy.recordOwnTerm(term);
    const seen = await readTerms(this.store);
    const { living, revision } = seen;
    this.living = living;
    this.isOldest = oldestOf(living) === term.id;
    this.olderCopy.check(revision, living);
    this.ttls.sawTerms(living, this.isOldest);
    this.readAt = now;
    this.shard.report.readSucceeded();
    this.shard.report.countClaims(this.shard.ownedSlots.values());
    if (this.shard.currentTerm !== term || this.stopped) return;
    if (!living.has(term.id) || this.olderCopy.isFound) {
      this.shard.loseTerm();
      return;
    }
    // A write that timed out may be committed after the next term has begun.
    if (!this.store.engine.isShared && (await this.endAbandoned(living, term))) return this.wake();
    if (this.shard.currentTerm !== term || this.stopped) return;
    this.shard.publisher?.publishTerms(living);
    if (this.view.isStale) await this.view.read();
    if (this.shard.publisher !== undefined) void this.recordPosition(seen, term);
    this.applyState();
    this.plan(term, now);
    this.claimer.prepare(term, living);
    this.tasks.runDue();
  }

  /** Not a scheduled task, because a write that hangs must not delay the next one. */
  private async recordPosition(seen: SeenTerms, term: Term): Promise<void> {
    // The oldest term may belong to a worker that records no positions, so its process counts.
    const isOldest = seen.living.get(oldestOf(seen.living)!)!.process === this.host.process.id;
    const isLeaving = this.state === 'leaving';
    try {
      if (!(await this.olderCopy.remember(seen, isOldest || isLeaving, isLeaving))) return;
      await this.olderCopy.refreshMark(term.key);
      this.position.succeeded();
    } catch (error) {
      // The other processes write only to their data folders, which are optional.
      if (isOldest) this.position.failed(error);
      else this.position.clear();
    }
  }

  /** Ends the abandoned terms among `living`. Returns true if there were any. */
  private async endAbandoned(living: ReadonlyMap<string, TermRecord>, own?: Term): Promise<boolean> {
    const holder = { process: this.host.process.id, worker: this.host.worker, term: own?.id };
    const terms = await endAbandonedTerms(this.store, living, holder);
    if (terms.length > 0) this.shard.report.log('info', 'abandoned terms ended', undefined, { terms });
    return terms.length > 0;
  }

  private plan(term: Term, now: number): void {
    const { living, state } = this;
    const { takeovers } = this.claimer;
    if (!this.planner.plan({ term: term.id, living, state, takeovers, now })) return;
    this.claimer.request();
    this.shard.sendDue();
  }

  /**
   * Publishes new slot owners to the front, and immediately claims the slots that were handed to this
   * term.
   */
  private ownersChanged(slots: readonly number[]): void {
    const { publisher, handovers, currentTerm } = this.shard;
    if (this.stopped) return;
    publisher?.publishOwners(slots, this.view);
    let canHandOverMore = false;
    let wasGivenSlot = false;
    this.claimer.request();
    for (const slot of slots) {
      const record = this.view.records.get(slot)?.record;
      if (record === undefined || currentTerm === undefined) continue;
      if (handovers.recordChanged(slot, record, currentTerm.id)) canHandOverMore = true;
      if (record.owner === null && record.next === currentTerm.id) wasGivenSlot = true;
    }
    if (wasGivenSlot) this.resume();
    if (canHandOverMore) this.shard.sendDue();
  }

  private keyWritten(key: string, value: Uint8Array): void {
    if (key === PLAN_KEY) {
      const plan = decodePlan(value);
      this.planRepair.sawCopy(plan);
      this.planner.sawPlan(plan);
      return this.shard.publisher?.publishPlan(plan);
    }
    if (this.stopped) return;
    this.defence.keyWritten(key, value);
    this.evictor.keyWritten(key, value);
    if (key.startsWith(EVICTED_PREFIX)) this.wake();
    else void this.queries.handle(key, value);
  }

  /**
   * True while other workers of this process are about to begin their terms: they should get their share
   * of slots.
   */
  private areWorkersMissing(): boolean {
    if (this.clock.now() - this.begunAt > WORKERS_MS) return false;
    const workers = new Set<number>();
    for (const { process, lane: worker } of this.living.values())
      if (process === this.host.process.id) workers.add(worker);
    return workers.size < this.host.dependencies.workers;
  }

  private async deleteTerm(term: Term): Promise<void> {
    try {
      if (term.lease !== '') await this.store.revokeLease(term.lease);
      else await this.store.txn({ compares: [], changes: [{ delete: term.key }] });
    } catch (error) {
      this.shard.report.log('info', 'the lease could not be revoked and will expire', error);
    }
  }

  /** The time until the next read of the terms. */
  private untilReadMs(): number {
    const isAlone = [...this.living.values()].every(({ process }) => process === this.host.process.id);
    // A failed claim is retried after the next read, so that read must come soon.
    const everyMs = isAlone && !this.claimer.isDue ? LIMITS.termPollAloneMs : LIMITS.termPollMs;
    return this.readAt + (this.areWorkersMissing() ? WORKERS_POLL_MS : everyMs) - this.clock.now();
  }

  /** Ends the current pause, or skips the next one. */
  private resume(): void {
    this.skipPause = true;
    this.endPause?.();
  }

  private async pause(): Promise<void> {
    if (this.skipPause) return;
    await new Promise<void>((resolve) => {
      const waitMs = Math.max(1, Math.ceil(this.untilReadMs()));
      const timer = this.clock.after(waitMs, () => this.endPause?.());
      this.endPause = () => {
        timer.cancel();
        this.endPause = undefined;
        resolve();
      };
    });
  }
}

function oldestOf(living: ReadonlyMap<string, TermRecord>): string | undefined {
  const ages = [...living].sort(([a, x], [b, y]) => x.born - y.born || (a < b ? -1 : 1));
  return ages[0]?.[0];
}
