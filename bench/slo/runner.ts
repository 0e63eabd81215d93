/**
 * Measures the profiles. Each run has new servers, or it would measure the cleanup after the run before it. A run
 * that dies is recorded as failed, and the remaining runs continue.
 */
import { printToStderr as say } from '../../src/cli/dev/programs/provide.ts';
import type { Cluster } from '../../harness/servers/cluster.ts';
import type { TestKafka } from '../../harness/servers/kafka.ts';
import { interleave } from '../runner/interleave.ts';
import { startKafka } from '../system/audit-lag.ts';
import { type RunningSystem, type Setup, startSystem } from '../system/system.ts';
import type { Profile } from '../../loadtest/slo/config.ts';
import { DRAIN_SECONDS, measureCeiling, measureProfile } from './measure.ts';
import type { Plan } from '../../loadtest/slo/plan.ts';
import type { CeilingMeasurement, Failure, Measurement, ProfileRuns } from '../../loadtest/slo/records.ts';
import { percent } from '../../loadtest/report/text.ts';
import { workloadIn } from '../../loadtest/workload.ts';

/** Extra time per run for the driver's setup and teardown. */
const SLACK_SECONDS = 60;

/** @param stopped aborts the current run, whose result is discarded */
export async function runProfiles(plan: Plan, parent: Cluster, stopped: AbortSignal): Promise<ProfileRuns[]> {
  const { members, nodeArgs } = plan;
  let broker: TestKafka | undefined;
  const setupOf = async ({
    servers,
    workers,
    secured,
    audit,
    redis,
    kafka,
    routing,
  }: Profile): Promise<Setup> => ({
    ...{ processes: servers, lanes: workers, secured, audit, redis, nodeArgs },
    args: routing === 'direct' ? ['--direct-routing'] : [],
    kafka: kafka ? (broker ??= await startKafka(parent)) : undefined,
  });

  async function attempt<T extends Pick<Measurement | CeilingMeasurement, 'result' | 'steal'>>(
    profile: Profile,
    run: number,
    what: 'Holdfast' | 'the ceiling',
    measure: (system: RunningSystem, profile: Profile, signal: AbortSignal) => Promise<T>,
  ): Promise<((T & Omit<Failure, 'failure'>) | Failure)[]> {
    if (stopped.aborted) return [];
    say(`run ${run} of ${plan.runs}: ${profile.name}, ${what} at ${profile.rate} ops/s`);
    const startedAt = new Date().toISOString();
    const cluster = await parent.startAnother('run');
    try {
      const setup = what === 'Holdfast' ? await setupOf(profile) : { processes: 0 };
      const system = await startSystem(cluster, { ...setup, members });
      const measured = await measure(system, profile, deadline(profile, stopped));
      const [p50, p95, p99] = (['p50Ms', 'p95Ms', 'p99Ms'] as const).map((p) =>
        measured.result.latency[p].toFixed(2),
      );
      say(`  P50 ${p50}  P95 ${p95}  P99 ${p99} ms  steal ${percent(measured.steal!)}`);
      return [{ run, startedAt, ...measured }];
    } catch (error) {
      if (stopped.aborted) return [];
      const failure = error instanceof Error ? error.message : String(error);
      say(`  DIED: ${failure}`);
      return [{ run, startedAt, failure }];
    } finally {
      await cluster.kill();
    }
  }

  const turns = await interleave(plan.profiles, plan.runs, async (profile, run) => {
    // A ceiling that no target depends on runs once, which leaves the time for long warm-ups.
    const hasCeiling = profile.ceiling && (run === 0 || profile.targets.overCeilingP50Ms !== undefined);
    return {
      ceilings: hasCeiling ? await attempt(profile, run + 1, 'the ceiling', measureCeiling) : [],
      runs: await attempt(profile, run + 1, 'Holdfast', (system, _, signal) =>
        measureProfile(
          system,
          { ...profile, workload: workloadIn(plan.folder, profile.workload) },
          signal,
          plan.isQuick,
        ),
      ),
    };
  });
  return plan.profiles.map((profile, i) => ({
    profile,
    runs: turns[i].flatMap(({ runs }) => runs),
    ceilings: turns[i].flatMap(({ ceilings }) => ceilings),
  }));
}

/** Aborts a program that hangs, and any program when the gate is interrupted. */
function deadline({ warmupSeconds, seconds }: Profile, stopped: AbortSignal): AbortSignal {
  const most = warmupSeconds + seconds + DRAIN_SECONDS + SLACK_SECONDS;
  const late = new AbortController();
  setTimeout(() => late.abort(new Error(`the run did not finish within ${most} s`)), most * 1000).unref();
  return AbortSignal.any([stopped, late.signal]);
}
