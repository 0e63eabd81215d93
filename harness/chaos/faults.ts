/**
 * Kills, freezes and restarts parts of a cluster of several processes and etcd
 * clusters, one after the other and under load. Contenders check exclusion and
 * fencing tokens, and a steady load measures every pause. `npm run bench -- faults`
 * is the long run, and processes.etcd.leases.full.test.ts the short one.
 *
 *   for each event: calm ─► fault ─► healed ─► all own their slots again ─► calm
 */
import { failureTimes } from '../../src/platform/failure-times.ts';
import { leaderOf, type EtcdCluster } from '../servers/etcd.ts';
import { pause } from '../servers/holdfast.ts';
import type { ManagedProcess, Processes } from '../servers/processes.ts';
import { checkClaims } from './checker.ts';
import { Contenders } from './contenders.ts';
import { quantile } from '../../loadtest/results/statistics.ts';
import { Steady } from './steady.ts';

export interface FaultSettings {
  readonly processes: Processes;
  readonly shards: readonly EtcdCluster[];
  /** The request timeout of the processes. */
  readonly requestTimeoutMs: number;
  /** Their failure timeout, unless it is the default. */
  readonly failureTimeoutMs?: number;
  /** Locks per second that the steady load acquires and releases. */
  readonly rate: number;
  /** Groups of slots whose pauses are measured separately. Each group is one slot. */
  readonly groups: number;
  readonly contenders: number;
  /** The number of locks that the contenders compete for. */
  readonly contended: number;
  /** How long a process stays dead, and how long an etcd member stays stopped. */
  readonly downMs: number;
  readonly memberAwayMs: number;
  /** Time without faults before and after each event. */
  readonly calmMs: number;
  /** Kill only the first process instead of each in turn. */
  readonly short: boolean;
  readonly say: (line: string) => void;
}

export interface EventReport {
  readonly event: string;
  readonly seconds: number;
  readonly ops: number;
  /** The longest time without any response. */
  readonly pauseMs: number;
  /**
   * The longest time without a response per slot: its maximum and its median over the slots, and the number
   * of slots over 1 s.
   */
  readonly slotPauseMs: number;
  readonly slotPauseP50Ms: number;
  readonly slotsPausedOver1s: number;
  readonly slots: number;
  /** The longest time without a response from each process, whichever process owned the slot. */
  readonly processPauseMs: readonly number[];
  readonly rejected: Readonly<Record<string, number>>;
  /** Rejections by process. */
  readonly processRejected: readonly number[];
  readonly unknown: number;
  readonly cut: number;
  readonly closed: number;
  /** Violations: two holders, falling tokens, rejected requests that took effect, lost grants. */
  readonly violations: readonly string[];
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly maxMs: number;
  /** Duration of each step. */
  readonly steps: readonly { readonly name: string; readonly ms: number }[];
}

const CONTENDER_SOCKETS = 9;
const TTL_MS = 15_000;
/** Added to the timeout for a frozen or busy machine. */
const PATIENCE_MS = 4_000;

export class Faults {
  readonly reports: EventReport[] = [];
  private readonly settings: FaultSettings;
  private readonly steady: Steady;
  readonly contenders: Contenders;
  private violationsReported = 0;
  private steps: { name: string; ms: number }[] = [];

  constructor(settings: FaultSettings) {
    this.settings = settings;
    const urls = settings.processes.places.map((place) => place.wsUrl);
    const responseMs = settings.requestTimeoutMs + PATIENCE_MS;
    const { rate, groups } = settings;
    this.steady = new Steady({ processes: urls, rate, groups, ttlMs: 2 * TTL_MS, responseMs });
    this.contenders = new Contenders({
      wsUrl: (socket, tries) => urls[(socket + tries) % urls.length],
      names: Array.from({ length: settings.contended }, (_, i) => `contended/${i}`),
      sockets: CONTENDER_SOCKETS,
      clientsPerSocket: Math.ceil(settings.contenders / CONTENDER_SOCKETS),
      ttlMs: TTL_MS,
      responseMs,
    });
  }

  /** The number of claims that the contenders held. */
  get claims(): number {
    return this.contenders.held.length;
  }

  async run(): Promise<void> {
    const { processes, shards, short } = this.settings;
    this.steady.start();
    this.contenders.start();
    try {
      await pause(this.settings.calmMs);
      this.steady.take();
      await this.event('nothing', () => pause(this.settings.calmMs));
      for (const place of short ? processes.places.slice(0, 1) : processes.places) {
        await this.event(`kill -9 of ${place.name}, started again`, () => this.killProcess(place));
      }
      const frozen = processes.places[1];
      await this.event(`${frozen.name} frozen past its lease`, () => this.freeze(frozen));
      await this.event('kill -9 of the leader of s0, started again', () => this.killLeader(shards[0]));
      const last = shards.length - 1;
      await this.event(`a member of s${last} away`, () => this.memberAway(shards[last]));
      await this.event('rolling restart', () => this.rollingRestart());
    } finally {
      await Promise.all([this.steady.stop(), this.contenders.stop()]);
    }
    this.addViolationsOfTheEnd();
  }

  private async event(name: string, fault: () => Promise<void>): Promise<void> {
    const { calmMs, groups, processes, say } = this.settings;
    say(`${name} …`);
    this.steps = [];
    const from = performance.now();
    await fault();
    await this.settled();
    await pause(calmMs);
    const to = performance.now();
    const { settled, rejected, rejectedBy, unknown, cut, closed, tookMs } = this.steady.take();
    const pauses = this.steady.responses.pauses(from, to, groups, processes.places.length);
    const report: EventReport = {
      event: name,
      seconds: (to - from) / 1_000,
      ops: settled,
      pauseMs: pauses.allMs,
      slotPauseMs: Math.max(...pauses.byGroupMs),
      slotPauseP50Ms: quantile(pauses.byGroupMs, 0.5),
      slotsPausedOver1s: pauses.byGroupMs.filter((ms) => ms > 1_000).length,
      slots: groups,
      processPauseMs: pauses.byProcessMs,
      rejected,
      processRejected: rejectedBy,
      unknown,
      cut,
      closed,
      violations: this.newViolations(),
      p50Ms: quantile(tookMs, 0.5),
      p99Ms: quantile(tookMs, 0.99),
      maxMs: quantile(tookMs, 1),
      steps: this.steps,
    };
    this.reports.push(report);
    say(
      `  slots paused for at most ${report.slotPauseMs.toFixed(0)} ms, ${report.violations.length} violations`,
    );
  }

  private newViolations(): string[] {
    const { wrong, held } = this.contenders;
    const all = [...this.steady.wrong, ...wrong, ...checkClaims(held)];
    const fresh = all.slice(this.violationsReported);
    this.violationsReported = all.length;
    return fresh;
  }

  /** Attributes violations that were found during shutdown to the last event. */
  private addViolationsOfTheEnd(): void {
    const last = this.reports.at(-1);
    if (last === undefined) return;
    const violations = [...last.violations, ...this.newViolations()];
    this.reports[this.reports.length - 1] = { ...last, violations };
  }

  private async step<T>(name: string, run: () => Promise<T>): Promise<T> {
    const from = performance.now();
    const result = await run();
    this.steps.push({ name, ms: performance.now() - from });
    return result;
  }

  /** Waits until the running processes own all slots again, each its share. */
  private settled(): Promise<void> {
    return this.step('all slots owned', () => this.settings.processes.settled());
  }

  private started(place: ManagedProcess): Promise<void> {
    return this.step(`${place.name} listens`, () => place.start());
  }

  private async killProcess(place: ManagedProcess): Promise<void> {
    await place.kill();
    await pause(this.settings.downMs);
    await this.started(place);
  }

  private async freeze(place: ManagedProcess): Promise<void> {
    place.freeze();
    await pause(failureTimes(this.settings.failureTimeoutMs).leaseMs + 2_000);
    place.wake();
  }

  private async killLeader(shard: EtcdCluster): Promise<void> {
    const leader = await leaderOf(shard);
    await leader.kill();
    await pause(this.settings.downMs);
    await leader.start();
  }

  private async memberAway(shard: EtcdCluster): Promise<void> {
    const leader = await leaderOf(shard);
    const member = shard.members.find((one) => one !== leader)!;
    await member.kill();
    await pause(this.settings.memberAwayMs);
    await member.start();
  }

  private async rollingRestart(): Promise<void> {
    for (const place of this.settings.processes.places) {
      const { code } = await this.step(`${place.name} ends`, () => place.stop());
      if (code !== 0)
        throw new Error(`${place.name} ended with ${code} after SIGTERM: ${place.server.output}`);
      await this.started(place);
      await this.settled();
    }
  }
}

/** Formats one line per event. */
export function faultTable(reports: readonly EventReport[], processNames: readonly string[]): string {
  const ms = (value: number): string => value.toFixed(0);
  const head = [
    'event',
    'ops',
    'pause: all slots',
    'worst slot',
    'median slot',
    'slots > 1 s',
    ...processNames.map((name) => `of ${name}`),
    'P50 / P99 / max ms',
    'rejected',
    'unknown',
    'cut',
    '1012',
    'violations',
  ];
  const rows = reports.map((one) => [
    one.event,
    String(one.ops),
    ms(one.pauseMs),
    ms(one.slotPauseMs),
    ms(one.slotPauseP50Ms),
    `${one.slotsPausedOver1s} of ${one.slots}`,
    ...one.processPauseMs.map(ms),
    `${one.p50Ms.toFixed(1)} / ${ms(one.p99Ms)} / ${ms(one.maxMs)}`,
    Object.entries(one.rejected)
      .map(([code, count]) => `${code} ${count}`)
      .join(', ') || '0',
    String(one.unknown),
    String(one.cut),
    String(one.closed),
    String(one.violations.length),
  ]);
  const all = [head, ...rows];
  const widths = head.map((_, column) => Math.max(...all.map((row) => row[column].length)));
  const table = all.map((row) =>
    row
      .map((cell, column) => cell.padEnd(widths[column]))
      .join('  ')
      .trimEnd(),
  );
  return [...table, ...reports.flatMap(stepsLine)].join('\n');
}

function stepsLine({ event, steps }: EventReport): string[] {
  const words = steps.map(({ name, ms }) => `${name} after ${(ms / 1_000).toFixed(1)} s`);
  return words.length === 0 ? [] : [`${event}: ${words.join(', ')}`];
}
