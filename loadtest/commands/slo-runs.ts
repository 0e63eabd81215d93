/**
 * Runs the profiles in turns on a running cluster. With `--start-at`, the runs follow a timetable that depends only
 * on the plan, so several drivers stay in step without talking to each other.
 */
import { drive, type Drive } from '../drive.ts';
import { optionsOf, readFlags } from '../options.ts';
import { say, warn } from '../report/terminal.ts';
import { whole } from '../report/text.ts';
import { setupSecondsOf } from '../settings.ts';
import type { SharedFlags } from '../shared-flags.ts';
import type { Profile } from '../slo/config.ts';
import type { Plan } from '../slo/plan.ts';
import type { Failure, Measurement, ProfileRuns } from '../slo/records.ts';
import { workloadIn } from '../workload.ts';
import { announcement } from './precautions.ts';

/** The timetable's pause after a run, for its releases and for connecting again. A setup gets its own time. */
const PAUSE_SECONDS = 15;

/** @param stopped ends the current run, whose result is discarded */
export async function runProfiles(
  plan: Plan,
  flags: SharedFlags,
  stopped: AbortSignal,
): Promise<ProfileRuns[]> {
  const all = plan.profiles.map((given) => {
    const profile = plan.isStretch ? withoutCeiling(given) : given;
    const skipped = reasonToSkip(profile);
    const { name, rate, seconds } = profile;
    if (skipped === undefined)
      for (const warning of warningsOf(plan, profile, flags)) warn(`${name}: ${warning}`);
    say(
      `${name}: ${skipped ? `skipped, because ${skipped}` : `${plan.runs} × ${seconds} s at ${whole(rate)} ops/s`}`,
    );
    return { profile, skipped, runs: [] as (Measurement | Failure)[], ceilings: [] };
  });
  let { startAt } = flags;
  let isFirst = true;
  for (let run = 1; run <= plan.runs; run++) {
    for (const { profile, skipped, runs } of all) {
      if (skipped !== undefined || stopped.aborted) continue;
      const planned = optionsFor(plan, profile, flags);
      if (startAt !== undefined && !isFirst) startAt += 1000 * Math.floor(setupSecondsOf(planned.settings));
      isFirst = false;
      const options = { ...planned, startAt };
      say(`run ${run} of ${plan.runs}: ${profile.name}. ${announcement(options)}`);
      const ended = await attempt(run, options, stopped);
      if (!stopped.aborted) runs.push(ended);
      if (startAt !== undefined) startAt += 1000 * (profile.warmupSeconds + profile.seconds + PAUSE_SECONDS);
    }
  }
  // Each driver is judged by its own share.
  return all.map((found) => ({
    ...found,
    profile: { ...found.profile, rate: found.profile.rate / (flags.drivers ?? 1) },
  }));
}

async function attempt(run: number, options: Drive, stopped: AbortSignal): Promise<Measurement | Failure> {
  const startedAt = new Date(options.startAt ?? Date.now()).toISOString();
  try {
    return { run, startedAt, result: await drive(options, stopped), cpu: {} };
  } catch (error) {
    const failure = (error as Error).message;
    say(`  DIED: ${failure}`);
    return { run, startedAt, failure };
  }
}

function optionsFor({ folder }: Plan, profile: Profile, flags: SharedFlags): Drive {
  const { warmupSeconds: warmup, holdMs: hold, ttlMs: ttl, sentOnce = true } = profile;
  const workload = workloadIn(folder, profile.workload);
  // A service level has one rate, whatever the workload's own profile is.
  return optionsOf({
    ...readFlags([]),
    ...flags,
    ...profile,
    workload,
    profile: 'steady',
    warmup,
    hold,
    ttl,
    sentOnce,
  });
}

/** @throws ConfigError if the profile's settings are invalid */
function warningsOf(plan: Plan, profile: Profile, flags: SharedFlags): string[] {
  const { warnings, settings } = optionsFor(plan, profile, flags);
  const { profile: own = 'steady' } = settings.workload.defaults;
  const all = [
    ...warnings,
    own !== 'steady' && `the workload's "profile" has no effect, because a service level has a steady rate`,
    // The supplied profiles are also those of `npm run slo`.
    plan.isOwnConfig && profile.workers !== undefined && '"workers" has no effect on a running cluster',
    plan.isOwnConfig && profile.ceiling && '"ceiling" has no effect on a running cluster',
  ];
  // A smoke test sets its own sizes, and judges nothing.
  return plan.isQuick ? [...settings.workload.warnings] : all.filter((warning) => warning !== false);
}

/** The other stretch goals can be checked without access to etcd. */
function withoutCeiling(profile: Profile): Profile {
  const { overCeilingP50Ms, ...targets } = profile.targets;
  if (overCeilingP50Ms !== undefined)
    say(`${profile.name}: overCeilingP50Ms is left out, because the ceiling needs its own etcd`);
  return { ...profile, targets };
}

function reasonToSkip({
  rollout,
  servers,
  redis,
  secured,
  audit,
  kafka,
  targets,
}: Profile): string | undefined {
  const needs = [
    servers > 1 && `${servers} processes`,
    rollout && 'restarts',
    (redis || targets.cacheHits !== undefined) && 'Redis',
    secured && 'certain keys and limits',
    (audit || targets.auditLagMs !== undefined) && 'an audit trail',
    kafka && 'Kafka',
    targets.overCeilingP50Ms !== undefined && 'an etcd for the ceiling',
  ].filter(Boolean);
  return needs.length === 0
    ? undefined
    : `it needs its own servers (${needs.join(', ')}), which npm run slo starts in a checkout`;
}
