/** Starts the audit thread, restarts it if it dies, and sends it queries. */
import { extname } from 'node:path';
import { Worker } from 'node:worker_threads';
import { ConfigError } from '../platform/config/error.ts';
import type { ShardSettings } from '../platform/config/shards.ts';
import { threadEnvironment } from '../platform/compile-cache.ts';
import { LIMITS } from '../platform/limits.ts';
import type { ResourceUse } from '../platform/metrics/activity-fields.ts';
import { dataFileOf } from '../storage/embedded/data-file.ts';
import { FolderInUse, lockShardPath } from '../storage/embedded/folder-lock.ts';
import { isSharedShard } from '../storage/engines.ts';
import type { AuditStage, ShardBacklog } from '../platform/metrics/audit.ts';
import type { RejectedRequests } from '../worker/channel/rejected.ts';
import { AuditLog } from './log/log.ts';
import { type AuditQueries, type AuditTrail, AuditUnavailable, type Found, type Query } from './query.ts';
import type { RejectionCode } from './kafka/rejections.ts';
import { OVERDUE_WARN_MS } from '../platform/running-time.ts';
import type { StageName, StageUpdate } from './stage.ts';
import type { AuditReport, AuditTask, AuditThreadData } from './thread.ts';

/** A reader that is this far behind warns. At 600,000 ops/s, an etcd of 8 GiB keeps about 75 s. */
const TRAIL_LAG_WARN_MS = 15_000;
/** History requests that may wait for the audit thread. */
const AUDIT_QUERIES_MAX = 1_000;
/** From this use of their watermark on, embedded shards need the free space that the log would grow into. */
const SHORT_RATIO = 0.9;
const DAY_MS = 86_400_000;

export type AuditLogger = (
  level: 'info' | 'warn' | 'error',
  message: string,
  fields: Readonly<Record<string, unknown>>,
) => void;

interface PendingQuery {
  readonly resolve: (found: Found) => void;
  readonly reject: (error: Error) => void;
  readonly timer: NodeJS.Timeout;
}

interface StageState {
  errors: number;
  /** A `performance.now()` time, or undefined while the stage works. */
  stuckSince: number | undefined;
  /** The wall-clock time up to which all events have been delivered. Only the readers have it. */
  reachedMs: number | undefined;
  isBehind: boolean;
  isOverdue: boolean;
}

/** Two writers would overwrite each other's groups. The lock lasts until the process ends. @throws ConfigError */
function lockLog(folder: string, log: AuditLogger): void {
  try {
    lockShardPath(dataFileOf(folder));
  } catch (error) {
    if (error instanceof FolderInUse)
      throw new ConfigError(
        `--audit ${folder} is in use by another process; allowed: one folder for each process`,
      );
    // With shards in etcd, Holdfast also runs on systems without flock.
    log('warn', 'the audit log cannot be locked against other processes', { folder, error: String(error) });
  }
}

export class AuditThread implements AuditTrail, AuditQueries {
  oldestMs: number | null = null;
  private data: AuditThreadData;
  private readonly log: AuditLogger;
  private readonly pending = new Map<number, PendingQuery>();
  private readonly queryMs: number;
  private readonly states = new Map<StageName, StageState>();
  private readonly backlogs = new Map<string, ShardBacklog & { readonly overdueMs: number }>();
  private published = 0;
  private lastId = 0;
  private worker: Worker | undefined;
  private restart: NodeJS.Timeout | undefined;
  private ended: Promise<void> = Promise.resolve();
  private stopping = false;

  private constructor(data: AuditThreadData, log: AuditLogger, queryMs: number) {
    this.data = data;
    this.log = log;
    this.queryMs = queryMs;
    const stages: StageName[] = data.kafka === undefined ? [] : ['kafka', 'heads', 'refusals'];
    if (data.log !== undefined) stages.push('log');
    for (const stage of [...stages, 'backlog' as const]) {
      const reachedMs = stage === 'kafka' || stage === 'log' ? Date.now() : undefined;
      this.states.set(stage, {
        errors: 0,
        stuckSince: undefined,
        reachedMs,
        isBehind: false,
        isOverdue: false,
      });
    }
  }

  /**
   * @param queryMs time limit of a query
   * @throws ConfigError: the folder can't be used
   */
  static async start(data: AuditThreadData, log: AuditLogger, queryMs: number): Promise<AuditThread> {
    const { log: own, identity } = data;
    const stored = own && AuditLog.open(own.folder, identity.cluster, own.retention);
    const thread = new AuditThread(data, log, queryMs);
    thread.oldestMs = stored?.oldestMs ?? null;
    await stored?.close();
    if (own !== undefined) lockLog(own.folder, log);
    thread.begin();
    // On this thread, because the audit thread may be too busy or dead.
    setInterval(() => {
      thread.warnOfLag();
      thread.warnOfOverdue();
    }, LIMITS.trailPollMs).unref();
    return thread;
  }

  get responses(): AuditQueries | undefined {
    return this.data.log === undefined ? undefined : this;
  }

  ask(query: Query): Promise<Found> {
    return new Promise((resolve, reject) => {
      if (this.worker === undefined) throw new AuditUnavailable('the audit thread is restarting');
      if (this.pending.size >= AUDIT_QUERIES_MAX)
        throw new AuditUnavailable('too many queries are waiting for the audit log');
      const late = `the audit log did not catch up with the shards within ${this.queryMs} ms`;
      // A query that timed out stays in `pending`. The thread is still working on it, so it counts towards
      // the limit.
      const timer = setTimeout(() => reject(new AuditUnavailable(late)), this.queryMs);
      this.pending.set(++this.lastId, { resolve, reject, timer });
      this.send({ kind: 'query', id: this.lastId, query, withinMs: this.queryMs / 2 });
    });
  }

  /** The state of each stage, for the metrics. */
  stages(): AuditStage[] {
    const now = performance.now();
    const backlogs = [...this.backlogs.values()];
    return [...this.states].map(([stage, { errors, stuckSince = now, reachedMs }]) => ({
      stage,
      errors,
      stuckMs: now - stuckSince,
      ...(reachedMs !== undefined && { lagMs: Math.max(0, Date.now() - reachedMs) }),
      ...(stage === 'kafka' && { published: this.published }),
      ...(stage === 'log' && { overdueMs: this.logOverdueMs }),
      ...(stage === 'backlog' && {
        backlogs,
        overdueMs: Math.max(0, ...backlogs.map(({ overdueMs }) => overdueMs)),
      }),
    }));
  }

  private get logOverdueMs(): number {
    const now = Date.now();
    return Math.max(0, now - (this.oldestMs ?? now) - this.data.log!.retention.days * DAY_MS);
  }

  /** Keeps the publisher informed of how many slots this process owns in each shard. */
  followSlots(slotsOwned: (shard: string) => number): void {
    if (this.data.kafka === undefined) return;
    const post = (): void =>
      this.send({
        kind: 'slots',
        owned: new Map(this.data.shards.map(({ name }) => [name, slotsOwned(name)])),
      });
    setInterval(post, LIMITS.trailPollMs).unref();
  }

  /** Keeps the log informed of whether embedded shards need the rest of their disk. */
  followSpace(uses: () => readonly ResourceUse[]): void {
    if (this.data.log === undefined || this.data.shards.every(isSharedShard)) return;
    const isShort = ({ resource, ratio }: ResourceUse): boolean =>
      resource === 'disk' && ratio >= SHORT_RATIO;
    setInterval(() => this.send({ kind: 'disk', isShort: uses().some(isShort) }), LIMITS.trailPollMs).unref();
  }

  rejected(code: RejectionCode, rejected: RejectedRequests | undefined): void {
    if (rejected !== undefined) this.send({ kind: 'rejected', code, rejected });
  }

  /** Called when shards are added or removed. */
  setShards(shards: readonly ShardSettings[]): void {
    this.data = { ...this.data, shards };
    for (const name of this.backlogs.keys()) if (!this.hasShard(name)) this.backlogs.delete(name);
    this.send({ kind: 'shards', shards });
  }

  /** Stops the thread after it has read what was committed so far. */
  async stop(): Promise<void> {
    this.stopping = true;
    clearTimeout(this.restart);
    this.send({ kind: 'stop' });
    const timer = setTimeout(() => void this.worker?.terminate(), LIMITS.auditStopMs);
    await this.ended;
    clearTimeout(timer);
  }

  private begin(): void {
    const entry = new URL(`./thread${extname(import.meta.url)}`, import.meta.url);
    const worker = new Worker(entry, { workerData: this.data, name: 'audit', env: threadEnvironment() });
    this.worker = worker;
    worker.on('message', (report: AuditReport) => this.onReport(report));
    worker.on('error', (error) => this.log('error', 'the audit thread died; restarting it', { err: error }));
    this.ended = new Promise((resolve) => {
      worker.once('exit', () => {
        this.worker = undefined;
        for (const id of this.pending.keys())
          this.takePending(id)?.reject(new AuditUnavailable('the audit thread has ended'));
        for (const stage of this.states.keys()) this.update({ stage, isStuck: true, isError: true });
        if (!this.stopping) this.restart = setTimeout(() => this.begin(), LIMITS.auditRestartMs);
        resolve();
      });
    });
  }

  private onReport(report: AuditReport): void {
    if (report.kind === 'log') return this.log(report.level, report.message, report.fields);
    if (report.kind === 'stage') return this.update(report);
    if (report.kind === 'written') return void (this.oldestMs = report.oldestMs);
    if (report.kind === 'sent') return void (this.published += report.events);
    if (report.kind === 'reached') return void (this.states.get(report.stage)!.reachedMs = report.wallMs);
    if (report.kind === 'trimmed') {
      const { shard, ratio, overdueMs } = report;
      const droppedBytes = report.droppedBytes + (this.backlogs.get(shard)?.droppedBytes ?? 0);
      if (this.hasShard(shard)) this.backlogs.set(shard, { shard, ratio, droppedBytes, overdueMs });
      return;
    }
    const query = this.takePending(report.id);
    if (report.kind === 'found') query?.resolve(report.found);
    else query?.reject(report.kind === 'failed' ? report.error : new AuditUnavailable(report.why));
  }

  private hasShard(shard: string): boolean {
    return this.data.shards.some(({ name }) => name === shard);
  }

  private warnOfLag(): void {
    for (const { stage, lagMs } of this.stages()) {
      const state = this.states.get(stage as StageName)!;
      // The lower threshold for recovery keeps a lag near the limit from filling the log.
      const isBehind = (lagMs ?? 0) > TRAIL_LAG_WARN_MS / (state.isBehind ? 2 : 1);
      if (isBehind === state.isBehind || this.stopping) continue;
      state.isBehind = isBehind;
      const fields = { to: stage, lagMs };
      if (isBehind)
        this.log('warn', 'the audit trail is falling behind; the shards keep only so much', fields);
      else this.log('info', 'the audit trail has caught up', fields);
    }
  }

  private warnOfOverdue(): void {
    for (const { stage, overdueMs = 0 } of this.stages()) {
      const state = this.states.get(stage as StageName)!;
      if (overdueMs === 0) state.isOverdue = false;
      if (overdueMs < OVERDUE_WARN_MS || state.isOverdue) continue;
      state.isOverdue = true;
      const message = 'audit events are kept longer than configured, because only running time counts';
      this.log('warn', message, { stage, overdueMs });
    }
  }

  private takePending(id: number): PendingQuery | undefined {
    const pending = this.pending.get(id);
    this.pending.delete(id);
    clearTimeout(pending?.timer);
    return pending;
  }

  private update({ stage, isStuck, isError }: StageUpdate): void {
    const state = this.states.get(stage)!;
    if (isError) state.errors++;
    state.stuckSince = isStuck ? (state.stuckSince ?? performance.now()) : undefined;
  }

  private send(task: AuditTask): void {
    this.worker?.postMessage(task);
  }
}
