/**
 * Runs the profiles in turns on a running cluster. With `--start-at`, the runs follow a timetable that depends only
 * on the plan, so several drivers stay in step without talking to each other.
 */
import { drive, type Drive } from '../drive.ts';
import { optionsOf, readFlags } from '../options.ts';
import { say } from '../report/terminal.ts';
import { whole } from '../report/text.ts';
import type { SharedFlags } from '../shared-flags.ts';
import type { Profile } from '../slo/config.ts';
import type { Plan } from '../slo/plan.ts';
import type { Failure, Measurement, ProfileRuns } from '../slo/records.ts';
import { announcement } from './precautions.ts';

/** The timetable's pause after a run, for its releases and the setup of the next one. */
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
    // An invalid workload must end the command before any load.
    if (skipped === undefined) optionsFor(profile, flags);
    const { name, rate, seconds } = profile;
    say(
      `${name}: ${skipped ? `skipped, because ${skipped}` : `${plan.runs} × ${seconds} s at ${whole(rate)} ops/s`}`,
    );
    return { profile, skipped, runs: [] as (Measurement | Failure)[], ceilings: [] };
  });
  let { startAt } = flags;
  for (let run = 1; run <= plan.runs; run++) {
    for (const { profile, skipped, runs } of all) {
      if (skipped !== undefined || stopped.aborted) continue;
      const options = optionsFor(profile, { ...flags, startAt });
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

function optionsFor(profile: Profile, flags: SharedFlags): Drive {
  const { warmupSeconds: warmup, holdMs: hold, ttlMs: ttl, sentOnce = true } = profile;
  return optionsOf({ ...readFlags([]), ...flags, ...profile, warmup, hold, ttl, sentOnce });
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
