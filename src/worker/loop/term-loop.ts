/**
 * The lifecycle of one worker's terms on one shard. No request passes through it.
 *
 *   beginning ──the term key is written──► active ──the view or a commit shows that it is gone──► over
 *       ▲                                                                                          │
 *       └────────────────────────────── the main thread has made progress ─────────────────────────┘
 *
 * Every state can change to `stopped`, which is final. While a term is active, the view follows the shard, and
 * worker/ownership/ownership-loop.ts acts on it.
 */
import { LIMITS } from '../../platform/limits.ts';
import { newTermId } from '../../storage/slots/placement/successors.ts';
import { checkNotConverted } from '../../storage/slots/processes/layout.ts';
import { decodeClusterRecord, type TermRecord, type TermState } from '../../storage/slots/records.ts';
import { advanceShard, hasReached } from '../../storage/slots/upgrade.ts';
import type { OwnershipLoop } from '../ownership/ownership-loop.ts';
import { ContractViolation } from '../shard/contract.ts';
import type { WorkerWith } from '../shard/dependencies.ts';
import type { OwnerMapPublisher } from '../shard/owners/owner-map-publisher.ts';
import type { Scheduler } from '../shard/scheduler.ts';
import { TaskHealth } from '../shard/task-health.ts';
import { FeedSender } from '../shard/view/feed.ts';
import { type OlderCopyDetector, ShardHalted } from '../shard/view/older-copy.ts';
import { Pause } from '../shard/view/pause.ts';
import { pollMsOf, termsByAge } from '../shard/view/polling.ts';
import type { ShardView, ViewObserver } from '../shard/view/shard-view.ts';
import { type SeenTerms, readTerms } from '../shard/view/term-changes.ts';
import { endAbandonedTerms } from '../term/abandoned-terms.ts';
import type { EvictionDefence } from '../term/eviction/eviction-defence.ts';
import type { ShardWith } from '../term/shard-with.ts';
import { Term, type TermObserver } from '../term/term.ts';

type State =
  | { readonly name: 'beginning' }
  | { readonly name: 'active'; readonly term: Term }
  /** `heartbeat` is that of the main thread when the term was found to be over. */
  | { readonly name: 'over'; readonly term: Term; readonly heartbeat: number }
  | { readonly name: 'stopped' };

interface Shard extends ShardWith<
  'store' | 'index' | 'report' | 'currentTerm' | 'commitTermRecord' | 'loseTerm'
> {
  readonly view: ShardView;
  readonly olderCopy: OlderCopyDetector;
  readonly ownership: OwnershipLoop;
  readonly defence: Pick<EvictionDefence, 'isOnProbation'>;
  readonly publisher: Pick<OwnerMapPublisher, 'publishTerms'> | undefined;
  readonly tasks: Pick<Scheduler, 'runDue'>;
  readonly observer: TermObserver;
  begin(term: Term): void;
  sawTerms(living: SeenTerms['living'], term: Term): void;
}

interface Host extends WorkerWith<'clock' | 'process' | 'worker' | 'broadcast' | 'upgrade'> {
  readonly dependencies: WorkerWith<'keeper' | 'randomHex' | 'mainHeartbeat'>;
  readonly suspects: ReadonlyMap<string, unknown>;
}

const WORKERS_POLL_MS = 20;
const HEARTBEAT_POLL_MS = 20;
const POSITION_CONSEQUENCE = 'a restore of the shard while no process runs could go unnoticed';

export class TermLoop {
  private readonly shard: Shard;
  private readonly host: Host;
  private readonly pause: Pause;
  private readonly position: TaskHealth;
  private state: State = { name: 'beginning' };
  /** The state that the process has asked its terms to show. `shown` differs from it during a probation. */
  private requested: TermState = 'serving';
  private shown = this.requested;
  private ended: Promise<void> | undefined;

  constructor(shard: Shard, host: Host) {
    this.shard = shard;
    this.host = host;
    this.pause = new Pause(host.clock);
    this.position = new TaskHealth('position', POSITION_CONSEQUENCE, host.clock, shard.report);
  }

  get isStopped(): boolean {
    return this.state.name === 'stopped';
  }

  start(): void {
    this.ended ??= this.run();
  }

  /** Reads the terms again at once. */
  wake(): void {
    this.shard.view.wake();
    this.shard.ownership.wake();
    this.pause.end();
  }

  /** Resolves when the current step has ended. A term that exists by then is left to the caller. */
  async stop(): Promise<void> {
    this.state = { name: 'stopped' };
    this.wake();
    await this.ended;
  }

  /** Unless its terms show `serving`, this worker's slots go to other processes. `leaving` is final. */
  show(requested = this.requested): TermState {
    if (this.requested !== 'leaving') this.requested = requested;
    const isBarred = this.requested === 'serving' && this.shard.defence.isOnProbation;
    const state = isBarred ? 'isolated' : this.requested;
    if (this.shown === state) return state;
    this.shown = state;
    this.shard.currentTerm?.setState(state);
    this.shard.commitTermRecord();
    this.wake();
    return state;
  }

  /**
   * True when this worker has no slot left that another process could take.
   * @param since an older list of terms doesn't count, because it may lack a process that has just started
   */
  isHandedOverSince(since: number): boolean {
    const { currentTerm, view, ownership } = this.shard;
    if (currentTerm === undefined) return true;
    return view.readAt >= since && ownership.planner.isHandedOver(view.terms.living, currentTerm.id);
  }

  private async run(): Promise<void> {
    while (this.state.name !== 'stopped') {
      const next = await this.step(this.state).catch((error: unknown) => this.failed(error));
      if (this.isStopped) return;
      if (next === undefined)
        await this.pause.wait(this.state.name === 'over' ? HEARTBEAT_POLL_MS : LIMITS.termPollMs);
      else this.state = next;
    }
  }

  /** Does the work of a state. Returns the next state, or undefined to try again later. */
  private async step(state: Exclude<State, { name: 'stopped' }>): Promise<State | undefined> {
    const { dependencies } = this.host;
    switch (state.name) {
      case 'beginning':
        return { name: 'active', term: await this.begin() };
      case 'active': {
        const { term } = state;
        await Promise.all([this.own(term), this.follow(term).catch((error: unknown) => this.failed(error))]);
        return { name: 'over', term, heartbeat: dependencies.mainHeartbeat() };
      }
      case 'over':
        // A term ends early when the main thread stalls. A new one would take slots from processes that work.
        if (dependencies.mainHeartbeat() === state.heartbeat) return undefined;
        this.shard.olderCopy.recordOwnTerm(state.term);
        return { name: 'beginning' };
    }
  }

  private async begin(): Promise<Term> {
    const { store, olderCopy, ownership, observer } = this.shard;
    const { process, worker, clock, dependencies } = this.host;
    const cluster = await olderCopy.checkBeforeTerm();
    const record = decodeClusterRecord(cluster.value);
    checkNotConverted(process.region, record);
    // The shard is embedded, or was added or restored. It must be marked before it gets any new format.
    const stage = this.host.upgrade.isFinal ? 'final' : 'open';
    if (!hasReached(record, stage)) {
      await advanceShard(store, stage);
      return this.begin();
    }
    await ownership.planner.readWeights();
    // Clean up before each attempt, so that abandoned terms don't pile up while the disk is slow.
    if (!store.engine.isShared) await this.endAbandoned((await readTerms(store)).living);
    const id = newTermId(process.address, worker, dependencies.randomHex);
    const state = this.shown;
    const term = await Term.begin(store, clock, observer, dependencies.keeper, {
      process,
      worker,
      id,
      state,
      onlyIf: [{ key: cluster.key, modRevision: cluster.modRevision }],
    });
    term.setState(this.shown);
    this.shard.begin(term);
    if (this.shown !== state) this.shard.commitTermRecord();
    return term;
  }

  private isCurrent(term: Term): boolean {
    return this.state.name === 'active' && this.shard.currentTerm === term;
  }

  private own(term: Term): Promise<void> {
    const { ownership, tasks } = this.shard;
    return ownership.run(term, {
      isWanted: () => this.isCurrent(term),
      beforePlan: () => this.show(),
      planned: () => tasks.runDue(),
      failed: (error) => this.failed(error),
    });
  }

  private follow(term: Term): Promise<void> {
    const { olderCopy, view, ownership, index: shard } = this.shard;
    const { worker, broadcast, clock } = this.host;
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
        if (worker === 0) void this.recordPosition(terms, term);
        ownership.refreshed(term);
      },
      failed: (error) => this.failed(error),
    };
    if (worker !== 0 || broadcast === undefined) return view.follow(observer);
    const sender = new FeedSender(term.id, clock, (message) => broadcast({ ...message, shard }));
    return view.follow(observer, sender);
  }

  private pollMs(): number {
    const { ownership, view, store } = this.shard;
    if (ownership.areWorkersMissing) return WORKERS_POLL_MS;
    // A failed attempt to take slots is retried after the next refresh, so that must come soon.
    if (ownership.taker.isDue) return LIMITS.termPollMs;
    if (view.slots.isFed) return Infinity;
    return pollMsOf(
      view,
      this.host.process.id,
      this.host.suspects.size > 0 || store.watchFailure !== undefined,
    );
  }

  private failed(error: unknown): void {
    const { report, view, ownership } = this.shard;
    if (error instanceof ContractViolation) return this.shard.loseTerm(error);
    if (error instanceof ShardHalted) ownership.taker.halted();
    ownership.taker.request();
    view.distrust();
    view.reschedule();
    if (error instanceof ShardHalted && error.servedAt !== undefined) report.waiting(error.servedAt);
    else report.readFailed(error);
    if (error instanceof ShardHalted) report.halted(error.message, error.servedAt);
    else report.log('debug', 'the shard could not be read', error);
  }

  /** Resolves to false if these terms must not be acted on, for example because `term` is not among them. */
  private async acceptTerms({ living, revision }: SeenTerms, term: Term): Promise<boolean> {
    this.shard.olderCopy.check(revision, living);
    this.shard.sawTerms(living, term);
    if (!this.isCurrent(term)) return false;
    if (!living.has(term.id) || this.shard.olderCopy.isFound) {
      this.shard.loseTerm();
      return false;
    }
    // A write that timed out may be committed after the next term has begun.
    if (!this.shard.store.engine.isShared && (await this.endAbandoned(living, term))) {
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
    // A stopping process records every read, unless it is still busy with its handover.
    const isLeaving =
      this.shown === 'leaving' && this.shard.ownership.planner.isHandedOver(seen.living, term.id);
    try {
      if (!(await this.shard.olderCopy.remember(seen, isOldest || isLeaving, isLeaving))) return;
      await this.shard.olderCopy.refreshMark(term.key);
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
    const terms = await endAbandonedTerms(this.shard.store, living, holder);
    if (terms.length > 0) this.shard.report.log('info', 'abandoned terms ended', undefined, { terms });
    return terms.length > 0;
  }
}
