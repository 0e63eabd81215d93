/**
 * Records what one driver process sends and receives, and builds its result.
 *
 * An op's latency counts from `intendedAt`, which for a release follows the grant. Whether it is measured depends
 * on `scheduledAt`: when it would be due if the server responded at once. So a server that works off the backlog
 * of the warm-up gets credit for neither those acquires nor their releases.
 */
import { performance } from 'node:perf_hooks';
import type { Histogram } from 'hdr-histogram-js';
import { latencyOf, microseconds, millisecondsAt, newHistogram, type Latency } from './latency.ts';
import type { LoadResult, Protocol, Safety } from './result.ts';
import { mergeSeconds, RunningSecond, secondsEach, type Second } from './timeline.ts';

export interface Recorded {
  readonly workload: string;
  readonly protocol: Protocol;
  /** The planned duration. The result contains the actual one. */
  readonly seconds: number;
  readonly sockets: number;
  readonly opsPerFrame: number;
  readonly isSpinning?: boolean;
  /** The labels by which latencies are grouped, indexed by the engine's label number; '' is unused. */
  readonly labels: readonly string[];
  /**
   * Labels whose latency depends on other clients, such as waiting acquires. They are excluded from the
   * total.
   */
  readonly apart?: readonly string[];
}

export class Recorder {
  private readonly what: Recorded;
  private readonly byLabel: (Histogram | undefined)[];
  private readonly isApart: readonly boolean[];
  private readonly handOff = newHistogram();
  private readonly totalFailures = newHistogram();
  private readonly lag = newHistogram();
  private readonly lagOfSecond = newHistogram(2);
  private loopUse = performance.eventLoopUtilization();
  private readonly errors = new Map<string, number>();
  private readonly rejections = new Map<string, number>();
  private readonly sentByKind = new Map<string, number>();
  private readonly skippedByKind = new Map<string, number>();
  private readonly second = new RunningSecond();
  private readonly timeline: Second[] = [];
  private together: Second[] = [];
  private readonly onSecond: (second: Second) => void;
  private isRunning = false;
  private from = Infinity;
  private to = Infinity;
  private secondEnd = Infinity;
  private cpuAtStart: NodeJS.CpuUsage | undefined;
  private cpu: NodeJS.CpuUsage | undefined;
  private totalOffered = 0;
  private onTime = 0;
  private totalResponses = 0;
  private totalCut = 0;
  private totalUnsent = 0;
  private totalFailed = 0;
  /** Ops of the measured time that failed or were lost with a connection. */
  private measuredErrors = 0;

  /**
   * @param onSecond called at the end of every second, including the warm-up, where `atSeconds` is 0 or less
   */
  constructor(what: Recorded, onSecond: (second: Second) => void = () => {}) {
    this.what = what;
    this.byLabel = what.labels.map((label) => (label === '' ? undefined : newHistogram()));
    this.isApart = what.labels.map((label) => what.apart?.includes(label) ?? false);
    this.onSecond = onSecond;
  }

  /** The load starts at `startMs`. Ops that are scheduled in [fromMs, toMs) are measured. */
  start(startMs: number, fromMs: number, toMs: number): void {
    this.from = fromMs;
    this.to = toMs;
    this.isRunning = true;
    this.loopUse = performance.eventLoopUtilization();
    const secondsBefore = Math.ceil((fromMs - startMs) / 1000 - 1e-6);
    this.secondEnd = fromMs - (secondsBefore - 1) * 1000;
  }

  /** Ends the measured time early, at `now`. */
  stop(now: number): void {
    this.turn(now);
    if (now >= this.to || this.from === Infinity) return;
    this.to = Math.max(now, this.from);
    this.secondEnd = this.to;
    this.turn(this.to);
  }

  /** Closes the seconds that have passed. Call it frequently. */
  turn(now: number): void {
    if (this.cpuAtStart === undefined && now >= this.from) this.cpuAtStart = process.cpuUsage();
    while (now >= this.secondEnd) {
      const end = this.secondEnd;
      this.secondEnd = end < this.to ? Math.min(end + 1000, this.to) : Infinity;
      if (end >= this.to) this.cpu = process.cpuUsage(this.cpuAtStart);
      this.keep(
        { ...this.second.end(Math.round(end - this.from) / 1000), ...this.takeOwnLoad() },
        end >= this.to,
      );
    }
  }

  /** Records the driver's own delay in sending an op that was due at `dueAt`. */
  lagged(dueAt: number, now: number): void {
    this.lagOfSecond.recordValueWithCount(microseconds(now - dueAt), 1);
    if (dueAt >= this.from) this.lag.recordValueWithCount(microseconds(now - dueAt), 1);
  }

  /** Records ops that are being sent. */
  offered(scheduledAt: number, ops: number, kind = 'op'): void {
    if (!this.isRunning) return;
    this.second.sent += ops;
    if (!this.isMeasured(scheduledAt)) return;
    this.totalOffered += ops;
    this.sentByKind.set(kind, (this.sentByKind.get(kind) ?? 0) + ops);
  }

  /** Records ops that are not sent, because an earlier op of their cycle got an expected rejection. */
  skipped(scheduledAt: number, ops: number, kind: string): void {
    if (!this.isRunning || ops === 0) return;
    this.second.skipped += ops;
    if (this.isMeasured(scheduledAt)) this.skippedByKind.set(kind, (this.skippedByKind.get(kind) ?? 0) + ops);
  }

  /** Records ops that were due at `scheduledAt` but never sent, because no client became free. */
  unsent(scheduledAt: number, ops: number): void {
    if (!this.isMeasured(scheduledAt)) return;
    this.totalOffered += ops;
    this.totalUnsent += ops;
  }

  /** Records `ops` successful responses that arrived at `now`. */
  responded(label: number, intendedAt: number, now: number, ops: number, scheduledAt = intendedAt): void {
    this.timed(label, intendedAt, now, ops, scheduledAt);
    if (this.isMeasured(scheduledAt) && now < this.to) this.onTime += ops;
  }

  /** Records a rejection that the workload expects. It has a latency, but is not throughput. */
  rejected(label: number, code: string, intendedAt: number, now: number, scheduledAt = intendedAt): void {
    this.timed(label, intendedAt, now, 1, scheduledAt);
    this.second.rejected++;
    if (this.isMeasured(scheduledAt)) this.rejections.set(code, (this.rejections.get(code) ?? 0) + 1);
  }

  failed(code: string, intendedAt: number, now: number, ops = 1, scheduledAt = intendedAt): void {
    if (this.isMeasured(scheduledAt)) {
      this.totalFailures.recordValueWithCount(microseconds(now - intendedAt), ops);
      this.measuredErrors += ops;
    }
    this.second.errors += ops;
    this.totalFailed += ops;
    this.errors.set(code, (this.errors.get(code) ?? 0) + ops);
  }

  /** Records the hand-off of a lock that was released at `releasedAt` and granted to a waiter at `now`. */
  handedOff(releasedAt: number, now: number): void {
    if (this.isMeasured(releasedAt)) this.handOff.recordValueWithCount(microseconds(now - releasedAt), 1);
  }

  cut(scheduledAt: number, ops: number): void {
    this.totalCut += ops;
    if (this.isMeasured(scheduledAt)) this.measuredErrors += ops;
  }

  /** Errors so far. */
  get failures(): number {
    return this.totalFailed;
  }

  result(open: number, safety: Safety): LoadResult {
    const { workload, protocol, sockets, opsPerFrame, labels } = this.what;
    const all = newHistogram();
    const byOp: Record<string, Latency> = {};
    for (const [i, histogram] of this.byLabel.entries()) {
      if (histogram === undefined) continue;
      if (!this.isApart[i]) all.add(histogram);
      byOp[labels[i]] = latencyOf(histogram);
    }
    const cpu = this.cpu ?? process.cpuUsage(this.cpuAtStart);
    const seconds = Math.max(1, Math.round(this.to - this.from)) / 1000;
    return {
      workload,
      protocol,
      seconds,
      processes: 1,
      sockets,
      opsPerFrame,
      offered: this.totalOffered / seconds,
      achieved: this.onTime / seconds,
      answered: this.totalResponses,
      withoutResponse: open,
      cut: this.totalCut,
      unsent: this.totalUnsent,
      errors: Object.fromEntries(this.errors),
      unmeasuredErrors: this.unmeasuredErrors(open),
      refusals: Object.fromEntries(this.rejections),
      sentByKind: Object.fromEntries(this.sentByKind),
      skippedByKind: Object.fromEntries(this.skippedByKind),
      safety,
      latency: latencyOf(all),
      byOp,
      handOff: latencyOf(this.handOff),
      failures: latencyOf(this.totalFailures),
      sendLag: latencyOf(this.lag),
      timeline: [...this.timeline],
      cpuSeconds: (cpu.user + cpu.system) / 1e6,
      fromWallMs: performance.timeOrigin + this.from,
      toWallMs: performance.timeOrigin + this.to,
    };
  }

  private timed(label: number, intendedAt: number, now: number, ops: number, scheduledAt: number): void {
    if (!this.isRunning) return;
    if (now >= this.secondEnd) this.turn(now);
    const us = microseconds(now - intendedAt);
    if (now < this.to) this.second.responded(us, ops, this.isApart[label]);
    if (!this.isMeasured(scheduledAt)) return;
    this.totalResponses += ops;
    this.byLabel[label]!.recordValueWithCount(us, ops);
  }

  private takeOwnLoad(): Pick<Second, 'lagMs' | 'busy'> {
    const lagMs = millisecondsAt(this.lagOfSecond, 95);
    const { utilization } = performance.eventLoopUtilization(this.loopUse);
    this.lagOfSecond.reset();
    this.loopUse = performance.eventLoopUtilization();
    return { lagMs, busy: this.what.isSpinning ? 0 : utilization || 0 };
  }

  private unmeasuredErrors(open: number): number {
    const unsettled = this.totalOffered - this.totalUnsent - this.totalResponses - this.measuredErrors;
    const measuredOpen = Math.min(open, unsettled);
    return this.totalFailed + this.totalCut + open - this.measuredErrors - measuredOpen;
  }

  private isMeasured(scheduledAt: number): boolean {
    return scheduledAt >= this.from && scheduledAt < this.to;
  }

  private keep(second: Second, isLast: boolean): void {
    this.onSecond(second);
    if (second.atSeconds <= 0) return;
    this.together.push(second);
    const { length } = this.together;
    if (length < secondsEach(this.what.seconds) && !isLast) return;
    this.timeline.push(length === 1 ? second : mergeSeconds(this.together, second.atSeconds));
    this.together = [];
  }
}
