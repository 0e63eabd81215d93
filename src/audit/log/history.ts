/** Fills the audit log of this process from the shards, and responds to queries from it. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { sleep, systemClock } from '../../platform/clock.ts';
import { LIMITS } from '../../platform/limits.ts';
import type { ShardStore } from '../../storage/store.ts';
import type { Bookmark } from '../../storage/trail/readers.ts';
import type { ChainIdentity } from '../chain.ts';
import { Follower, type Sink, UNDELIVERED } from '../follower.ts';
import { DeletionReports } from './deletions.ts';
import type { AuditLog } from './log.ts';
import { AuditUnavailable, type Found, type Query } from '../query.ts';
import type { Stage } from '../stage.ts';

/** Searching and indexing work for this long at a time. The follower and other queries pass in between. */
const STEP_MS = 20;
/** Indexing rests for this long after a step, which leaves most of the thread to the follower. */
const INDEX_REST_MS = 60;
/** After this many steps, a page lacks the owners of the sessions that were not found yet. */
const SESSION_STEPS_MAX = 10;

export class History {
  readonly log: AuditLog;
  readonly follower: Follower;
  private readonly stage: Stage;
  private readonly onWritten: (bookmark: Bookmark) => void;
  private readonly deletions: DeletionReports;
  private isStopping = false;
  private writtenAt = -Infinity;
  /** Why the last write failed, or undefined if it succeeded. */
  private failure: AuditUnavailable | undefined;
  /** Rejects the queries that wait for the follower, which retries a failed write forever. */
  private readonly waiting = new Set<(error: Error) => void>();

  /** @param onWritten receives the positions up to which the log is durable */
  constructor(
    stores: readonly ShardStore[],
    identity: ChainIdentity,
    log: AuditLog,
    stage: Stage,
    onWritten: (bookmark: Bookmark) => void,
  ) {
    this.log = log;
    this.stage = stage;
    this.onWritten = onWritten;
    this.deletions = new DeletionReports(stage.report);
    log.onDeleted = (deletion) => this.deletions.add(deletion);
    const sink: Sink = {
      append: (event) => log.append(event),
      endGroup: () => () => this.writeIfDue(),
      // `write` has already reported the failure, and the positions stay unchanged.
      settle: () => this.writeIfDue().catch(() => undefined),
    };
    const start = { ...log.bookmark, heads: log.heads() };
    this.follower = new Follower(stores, identity, start, sink, systemClock, stage);
    onWritten(log.bookmark);
  }

  /** Runs until `stop`. */
  async run(): Promise<void> {
    await Promise.all([this.follower.run(), this.indexOlderGroups()]);
  }

  /**
   * The result has everything that was committed before the query.
   *
   * @param withinMs after this time, the page ends where the search has got to
   * @throws AuditUnavailable
   */
  async find(query: Query, withinMs: number): Promise<Found> {
    const endAt = systemClock.now() + withinMs;
    // The disk may have space again.
    if (this.failure !== undefined) await this.write();
    await new Promise<void>((resolve, reject) => {
      this.waiting.add(reject);
      void this.follower
        .catchUp()
        .then(resolve, reject)
        .finally(() => this.waiting.delete(reject));
    });
    await this.write();
    const { about } = query;
    const revision = 'slot' in about ? this.log.revisionOf(about.slot) : undefined;
    const { events, next } = await this.findEvents(query, endAt);
    return { events, next, revision, sessionOwners: await this.findSessionOwners(events) };
  }

  private async findEvents(query: Query, endAt: number): Promise<Found> {
    const events: string[] = [];
    for (let { cursor } = query; ;) {
      const { events: more, next } = this.log.find(
        { ...query, cursor, limit: query.limit - events.length },
        startStep(),
      );
      events.push(...more);
      if (next === undefined || events.length === query.limit) return { events, next };
      await nextTurn();
      if (this.isStopping || systemClock.now() > endAt) return { events, next };
      cursor = next;
    }
  }

  private async findSessionOwners(events: readonly string[]): Promise<Found['sessionOwners']> {
    const owners: Record<string, string> = {};
    const search = this.log.findSessionOwners(events, owners);
    for (let steps = 0, isTimeUp = startStep(); !search.next().done;) {
      if (!isTimeUp()) continue;
      await nextTurn();
      if (this.isStopping || ++steps === SESSION_STEPS_MAX) break;
      isTimeUp = startStep();
    }
    const named = Object.entries(owners).filter(([, owner]) => owner !== '');
    return named.length === 0 ? undefined : Object.fromEntries(named);
  }

  private async indexOlderGroups(): Promise<void> {
    let isDone = false;
    const step = async (): Promise<void> => void (isDone = await this.log.indexOlderGroups(startStep()));
    while (!this.isStopping) {
      const hasWorked = await this.stage.attempt(
        'index',
        'the audit log cannot be indexed by time; retrying',
        step,
      );
      if (isDone) return;
      await sleep(systemClock, hasWorked ? INDEX_REST_MS : LIMITS.trailPollMs);
    }
  }

  async stop(): Promise<void> {
    this.isStopping = true;
    await this.follower.stop();
    this.deletions.flush();
  }

  /** A few large groups are cheaper than many small ones. */
  private async writeIfDue(): Promise<void> {
    const isOld = systemClock.now() - this.writtenAt >= LIMITS.auditGroupMs;
    const isUrgent = this.isStopping || this.failure !== undefined;
    if (isUrgent || isOld || this.log.isBufferFull) await this.write();
  }

  private async write(): Promise<void> {
    try {
      await this.log.write(this.follower.takeProgress(), systemClock.now(), systemClock.wallMs());
    } catch (error) {
      this.failure = new AuditUnavailable((error as Error).message);
      this.stage.failed('deliver', UNDELIVERED, this.failure);
      for (const reject of this.waiting) reject(this.failure);
      this.waiting.clear();
      throw this.failure;
    } finally {
      this.deletions.flushIfDue(systemClock.now());
    }
    this.failure = undefined;
    this.onWritten(this.log.bookmark);
    this.stage.succeeded('deliver');
    this.writtenAt = systemClock.now();
  }
}

/** Returns a function that tells whether the step is over. */
function startStep(): () => boolean {
  const endAt = systemClock.now() + STEP_MS;
  return () => systemClock.now() > endAt;
}
