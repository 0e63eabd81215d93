/**
 * Measures the profiles. A run that dies is recorded as failed, and the remaining runs continue.
 *
 *   for each run ─► for each profile ─► (ceiling) ─► new etcd and Holdfast ─► load ─► stop
 */
import { runCeilingProgram, runLoadDriver } from '../load/driver.ts';
import type { Target } from '../system/security.ts';
import type { Profile } from './config.ts';
import type { Plan } from './options.ts';
import type { CeilingMeasurement, Failure, Measurement, ProfileRuns } from './records.ts';
import type { Servers } from './servers.ts';
import { interleave } from '../runner/interleave.ts';
import { percent } from './words.ts';

/** How long to wait for outstanding responses. */
const DRAIN_SECONDS = 10;
/** Extra time per run for the driver's setup and teardown. */
const SLACK_SECONDS = 60;

export class Runner {
  private readonly plan: Plan;
  private readonly servers: Servers;
  private readonly stopped: AbortSignal;
  private readonly say: (line: string) => void;
  private readonly runs = new Map<Profile, (Measurement | Failure)[]>();
  private readonly ceilings = new Map<Profile, (CeilingMeasurement | Failure)[]>();

  /** @param stopped aborts the current run, whose result is discarded */
  constructor(plan: Plan, servers: Servers, stopped: AbortSignal, say: (line: string) => void) {
    this.plan = plan;
    this.servers = servers;
    this.stopped = stopped;
    this.say = say;
    for (const profile of plan.profiles) {
      this.runs.set(profile, []);
      this.ceilings.set(profile, []);
    }
  }

  async run(): Promise<void> {
    await interleave(this.plan.profiles, this.plan.runs, async (profile, run) => {
      // A ceiling that no target depends on runs once, which leaves the time for long warm-ups.
      const isJudged = profile.targets.overCeilingP50Ms !== undefined;
      if (profile.ceiling && (run === 0 || isJudged))
        await this.keep(profile, run + 1, 'the ceiling', this.ceilings, this.ceiling);
      await this.keep(profile, run + 1, 'Holdfast', this.runs, this.load);
    });
  }

  get found(): ProfileRuns[] {
    return this.plan.profiles.map((profile) => ({
      profile,
      runs: this.runs.get(profile)!,
      ceilings: this.ceilings.get(profile)!,
    }));
  }

  private async keep<T extends Measurement | CeilingMeasurement>(
    profile: Profile,
    run: number,
    what: string,
    kept: Map<Profile, (T | Failure)[]>,
    measure: (profile: Profile, run: number) => Promise<T>,
  ): Promise<void> {
    if (this.stopped.aborted) return;
    this.say(`run ${run} of ${this.plan.runs}: ${profile.name}, ${what} at ${profile.rate} ops/s`);
    const startedAt = new Date().toISOString();
    try {
      await this.servers.beginRun();
      const measured = await measure.call(this, profile, run);
      const { p50Ms, p95Ms, p99Ms } = measured.result.latency;
      this.say(
        `  P50 ${p50Ms.toFixed(2)}  P95 ${p95Ms.toFixed(2)}  P99 ${p99Ms.toFixed(2)} ms  steal ${percent(measured.steal!)}`,
      );
      kept.get(profile)!.push(measured);
    } catch (error) {
      if (this.stopped.aborted) return;
      const failure = error instanceof Error ? error.message : String(error);
      this.say(`  DIED: ${failure}`);
      kept.get(profile)!.push({ run, startedAt, failure });
    }
  }

  private async ceiling(profile: Profile, run: number): Promise<CeilingMeasurement> {
    const startedAt = new Date().toISOString();
    const { rate, seconds, warmupSeconds, opsPerFrame = 64 } = profile;
    const shards = [this.servers.endpoints];
    const { result, cpu, steal } = await runCeilingProgram(
      { shards, rate, opsPerFrame, warmupSeconds, seconds },
      this.servers.pids(),
      this.deadline(profile),
    );
    return {
      run,
      startedAt,
      result,
      cpu: Object.fromEntries(cpu),
      steal,
      footprint: this.servers.footprint(),
    };
  }

  private async load(profile: Profile, run: number): Promise<Measurement> {
    const startedAt = new Date().toISOString();
    const rollout = profile.rollout === true ? await this.servers.startRollout(profile) : undefined;
    const targets = rollout ? [rollout.target] : await this.servers.startHoldfasts(profile);
    const holdfasts = targets.map(({ server }) => server);
    try {
      const load = this.measure(profile, targets);
      const measured = await (rollout?.during(load, profile.warmupSeconds, !this.plan.isQuick) ?? load);
      this.servers.checkAlive(holdfasts);
      return { run, startedAt, ...measured };
    } catch (error) {
      // If a server died, report that instead of the driver's error.
      this.servers.checkAlive(holdfasts);
      throw error;
    } finally {
      await (rollout?.stop() ?? Promise.all(holdfasts.map((holdfast) => holdfast.stop())));
    }
  }

  private async measure(
    profile: Profile,
    targets: readonly Target[],
  ): Promise<Omit<Measurement, 'run' | 'startedAt'>> {
    const holdfasts = targets.map(({ server }) => server);
    const countersUntilNow = await this.servers.countersFromNow(targets, profile.redis);
    const auditLagAfter = await this.servers.auditFromNow(targets, profile);
    const { servers, redis, names } = profile;
    const files = servers > 1 && redis && names ? await this.servers.writeNames(holdfasts, names) : {};
    const { result, cpu, steal } = await runLoadDriver(
      {
        ...sizeOf(profile),
        ...files,
        caFile: targets[0].caFile,
        url: targets.map(({ wsUrl }) => wsUrl).join(','),
        drainSeconds: DRAIN_SECONDS,
      },
      this.servers.pids(holdfasts),
      this.deadline(profile),
    );
    const [counters, auditLagMs] = await Promise.all([countersUntilNow(), auditLagAfter(result)]);
    const footprint = this.servers.footprint(holdfasts[0]);
    // The per-second histograms are only needed for merging, and they make up most of the file.
    const timeline = result.timeline.map((second) => ({ ...second, histogram: '' }));
    const more = { steal, footprint, counters, ...(auditLagMs !== undefined && { auditLagMs }) };
    return { result: { ...result, timeline }, cpu: Object.fromEntries(cpu), ...more };
  }

  /** Aborts a program that hangs, and any program when the gate is interrupted. */
  private deadline({ warmupSeconds, seconds }: Profile): AbortSignal {
    const most = warmupSeconds + seconds + DRAIN_SECONDS + SLACK_SECONDS;
    const late = new AbortController();
    const end = (): void => late.abort(new Error(`the run did not finish within ${most} s`));
    setTimeout(end, most * 1000).unref();
    return AbortSignal.any([this.stopped, late.signal]);
  }
}

/** The driver settings that a profile specifies. */
function sizeOf(profile: Profile) {
  const given = Object.entries({
    protocol: profile.protocol,
    sockets: profile.sockets,
    opsPerFrame: profile.opsPerFrame,
    names: profile.names,
    clients: profile.clients,
    processes: profile.processes,
    holdMs: profile.holdMs,
    ttlMs: profile.ttlMs,
    isSpinning: profile.spin,
    usesSentOnce: profile.sentOnce,
  }).filter(([, value]) => value !== undefined);
  const { workload, rate, seconds, warmupSeconds } = profile;
  return { workload, rate, seconds, warmupSeconds, ...Object.fromEntries(given) };
}
