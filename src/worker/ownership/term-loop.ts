/**
 * The background loop of one worker on one shard. It begins a term, claims and hands over slots according to
 * its view of the shard (worker/view/shard-view.ts), and begins a new term when the old one is over. No request
 * passes through this loop.
 *
 *   begin a term ──► wait ──► plan, start the background tasks ──► claim slots ─┐
 *     ▲               ▲                                                         │
 *     │               └── until the view is refreshed, or a slot is handed over ┤
 *     └── the term is over: its key is gone, as the view or a commit showed ────┘
 */
import type { Clock } from '../../platform/clock.ts';
import { LIMITS } from '../../platform/limits.ts';
import type { ShardStore } from '../../storage/store.ts';
import { EMPTY } from '../../storage/slots/halt.ts';
import {
  type MovedRecord,
  PLAN_KEY,
  type SlotRecord,
  type TermRecord,
  type TermState,
} from '../../storage/slots/records.ts';
import { decodePlan } from '../../storage/slots/shards-plan.ts';
import { newTermId } from '../../storage/slots/placement/successors.ts';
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
import type { SlotView } from './slot-view.ts';
import { readTerms, type SeenTerms } from '../takeover/takeover.ts';
import { Term } from './term.ts';
import type { ServingShard } from '../serving-shard.ts';
import type { WorkerHost } from '../worker-host.ts';
import { BACKGROUND_TASKS } from '../maintenance/background-tasks.ts';
import { Scheduler } from '../maintenance/scheduler.ts';
import { TaskHealth } from '../maintenance/task-health.ts';
import { FeedSender } from '../view/feed.ts';
import { Pause } from '../view/pause.ts';
import { pollMsOf, termsByAge } from '../view/polling.ts';
import { ShardView, type ViewObserver } from '../view/shard-view.ts';
import type { ShardMessage } from '../view/sibling-messages.ts';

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
  private readonly shardView: ShardView;
  private readonly pause: Pause;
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
  /** The state that the process has asked for. `state` differs from it during a probation. */
  private requestedState: TermState = 'serving';
  private state: TermState = 'serving';
  private stateSetAt = -Infinity;
  private stopped = false;
  /** What has happened since the last pass of `serve`. */
  private isRefreshed = false;
  private wasGivenSlot = false;
  /** The revision of the last handover to this term, and what it was when the last claim ended. */
  private givenAt = 0;
  private claimedUpTo = 0;
  /** The terms of the last plan. Undefined while claims must wait for a new one. */
  private planned: ReadonlyMap<string, TermRecord> | undefined;
  private begunAt = 0;
  /** The main thread's heartbeat when the last term was found to be over; undefined while there is a term. */
  private heartbeatAtEnd: number | undefined;
  /** Number of terms begun so far. */
  private terms = 0;
  private lastTerm: Term | undefined;
  private haltReported: 'no' | 'halted' | 'accepted' = 'no';
  private isOldest = false;
  private ended: Promise<void> | undefined;

  constructor(shard: ServingShard, host: WorkerHost) {
    this.shard = shard;
    this.host = host;
    this.store = shard.store;
    this.clock = host.clock;
    this.space = new StorageSpace(shard.store, shard.publisher === undefined ? undefined : shard.report);
    this.pause = new Pause(host.clock);
    this.shardView = new ShardView(shard.store, host.clock, {
      ownersChanged: (slots) => this.ownersChanged(slots),
      keyWritten: (key, value) => this.keyWritten(key, value),
    });
    this.view = this.shardView.slots;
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
    return this.shardView.terms.living;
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
    this.shardView.wake();
    this.pause.end();
  }

  /** Handles a broadcast of another worker of the process. */
  receive(message: ShardMessage): void {
    if (this.stopped) return;
    if (message.kind !== 'status') this.shardView.receive(message);
    else if (this.view.isFed && this.shard.ownedSlots.size === 0) {
      this.space.update(message.status, this.view.slotOwners());
      this.shard.report.sizeSeen(message.status);
    }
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
    this.shardView.probeConnections();
    this.shardView.reschedule();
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
    return this.shardView.readAt >= this.stateSetAt && this.planner.isHandedOver(this.livingTerms);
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
      if (this.isMainThreadAlive()) await this.begin().catch((error: unknown) => this.failed(error));
      const term = this.shard.currentTerm;
      // The view has a loop of its own, so that it stays current during a long takeover.
      if (term !== undefined) await Promise.all([this.follow(term), this.serve(term)]);
      else if (!this.stopped) await this.pause.wait(LIMITS.termPollMs);
    }
  }

  private isCurrent(term: Term): boolean {
    return this.shard.currentTerm === term && !this.stopped;
  }

  private follow(term: Term): Promise<void> {
    const { olderCopy, clock } = this;
    const observer: ViewObserver = {
      isWanted: () => this.isCurrent(term),
      pollMs: () => this.pollMs(),
      beforeRead: () => {
        olderCopy.recordOwnTerm(term);
        this.shard.report.readSent();
      },
      isPlausible: (terms) => {
        // The feed is always behind a busy term, whose own round trips would reveal an older copy.
        if (clock.now() - term.sentAt > LIMITS.termPollMs) olderCopy.recordOwnTerm(term);
        return terms.living.has(term.id) && olderCopy.agreesWith(terms);
      },
      accept: (terms) => this.acceptTerms(terms, term),
      refreshed: (terms) => {
        if (this.shard.publisher !== undefined) void this.recordPosition(terms, term);
        this.isRefreshed = true;
        this.pause.end();
      },
      failed: (error) => this.failed(error),
    };
    const { worker, broadcast } = this.host.dependencies;
    if (worker !== 0 || broadcast === undefined) return this.shardView.follow(observer);
    const shard = this.shard.index;
    const sender = new FeedSender(term.id, clock, (message) => broadcast({ ...message, shard }));
    return this.shardView.follow(observer, sender);
  }

  private async serve(term: Term): Promise<void> {
    this.isRefreshed = false;
    this.planned = undefined;
    this.givenAt = 0;
    this.claimedUpTo = 0;
    while (this.isCurrent(term)) {
      if (!this.isRefreshed && !this.wasGivenSlot) await this.pause.wait();
      else await this.act(term).catch((error: unknown) => this.failed(error));
    }
    this.claimer.dropStandby();
  }

  private async act(term: Term): Promise<void> {
    const { isRefreshed } = this;
    this.isRefreshed = false;
    this.wasGivenSlot = false;
    if (isRefreshed) this.plan(term);
    if (this.planned === undefined || !this.claimer.isDue) return;
    await this.ttls.beforeClaims(this.view.records.values());
    if (this.isCurrent(term)) await this.claim(term, this.planned);
    this.shardView.reschedule();
  }

  private failed(error: unknown): void {
    const { report } = this.shard;
    this.claimer.request();
    this.shardView.distrust();
    this.shardView.reschedule();
    if (error instanceof ShardHalted && error.servedAt !== undefined) report.waiting(error.servedAt);
    else report.readFailed(error);
    if (error instanceof ShardHalted) this.reportHalt(error);
    else report.log('debug', 'the shard could not be read', error);
  }

  private async claim(term: Term, living: ReadonlyMap<string, TermRecord>): Promise<void> {
    try {
      const error = await this.claimer.claim(term, living, this.planner, this.areWorkersMissing());
      if (error === undefined) this.takeover.succeeded();
      else this.takeover.failed(error);
    } catch (error) {
      this.takeover.failed(error);
      throw error;
    } finally {
      this.claimedUpTo = this.givenAt;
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
    const identity = {
      process,
      worker,
      id: newTermId(process.address, worker, randomHex),
      state: this.state,
    };
    const term = await Term.begin(this.store, this.clock, this.shard.observer, keeper, identity);
    this.begunAt = this.clock.now();
    this.terms++;
    this.lastTerm = term;
    this.haltReported = 'no';
    this.heartbeatAtEnd = undefined;
    this.claimer.request();
    this.planner.reset();
    this.ttls.begin();
    this.shard.begin(term);
    if (this.state !== identity.state) {
      term.setState(this.state);
      this.shard.commitTermRecord();
    }
    this.shard.report.log('info', 'term begun', undefined, { term: term.id });
    this.evictor.update();
  }

  /** Resolves to false if these terms must not be acted on, for example because `term` is not among them. */
  private async acceptTerms({ living, revision }: SeenTerms, term: Term): Promise<boolean> {
    this.isOldest = termsByAge(living)[0]?.[0] === term.id;
    this.olderCopy.check(revision, living);
    this.ttls.sawTerms(living, this.isOldest);
    this.shard.report.readSucceeded();
    this.shard.report.countClaims(this.shard.ownedSlots.values());
    if (!this.isCurrent(term)) return false;
    if (!living.has(term.id) || this.olderCopy.isFound) {
      this.shard.loseTerm();
      return false;
    }
    // A write that timed out may be committed after the next term has begun.
    if (!this.store.engine.isShared && (await this.endAbandoned(living, term))) {
      this.wake();
      return false;
    }
    if (!this.isCurrent(term)) return false;
    this.shard.publisher?.publishTerms(living);
    return true;
  }

  /** Not a scheduled task, because a write that hangs must not delay the next one. */
  private async recordPosition(seen: SeenTerms, term: Term): Promise<void> {
    // The oldest term may belong to a worker that records no positions, so its process counts.
    const isOldest = termsByAge(seen.living)[0][1].process === this.host.process.id;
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

  private plan(term: Term): void {
    const { living, revision } = this.shardView.terms;
    // Terms from before a handover may not show that the giver is leaving, and its slots would go back.
    this.planned = revision < this.claimedUpTo ? undefined : living;
    if (this.planned === undefined) return this.shardView.wake();
    this.applyState();
    const { state, claimer, clock } = this;
    if (this.planner.plan({ term: term.id, living, state, takeovers: claimer.takeovers, now: clock.now() })) {
      claimer.request();
      this.shard.sendDue();
    }
    claimer.prepare(term, living);
    this.tasks.runDue();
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
    for (const slot of slots) {
      const { record, modRevision = 0 } = this.view.records.get(slot) ?? {};
      const named = record?.owner ?? record?.next ?? '';
      // An attempt visits all records, which is wasted on a slot that passes between two other terms.
      if (named === currentTerm?.id || !this.planned?.has(named)) this.claimer.request();
      if (record === undefined || currentTerm === undefined) continue;
      if (handovers.recordChanged(slot, record, currentTerm.id)) canHandOverMore = true;
      if (record.owner !== null || record.next !== currentTerm.id) continue;
      this.wasGivenSlot = true;
      this.givenAt = Math.max(this.givenAt, modRevision);
    }
    if (this.wasGivenSlot) this.pause.end();
    if (this.claimer.isDue) this.shardView.reschedule();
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
    this.shard.publisher?.keyWritten(key, value);
    this.defence.keyWritten(key, value);
    this.evictor.keyWritten(key, value);
    void this.queries.handle(key, value);
  }

  /**
   * True while other workers of this process are about to begin their terms: they should get their share
   * of slots.
   */
  private areWorkersMissing(): boolean {
    if (this.clock.now() - this.begunAt > WORKERS_MS) return false;
    const workers = new Set<number>();
    for (const { process, lane: worker } of this.livingTerms.values())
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

  private pollMs(): number {
    if (this.areWorkersMissing()) return WORKERS_POLL_MS;
    // A failed claim is retried after the next refresh, so that must come soon.
    if (this.claimer.isDue) return LIMITS.termPollMs;
    if (this.view.isFed) return Infinity;
    const hasTrouble = this.host.suspects.size > 0 || this.store.watchFailure !== undefined;
    return pollMsOf(this.shardView, this.host.process.id, hasTrouble);
  }
}
