/** `holdfast slo --merge`: adds up the drivers run by run, and judges the sums. */
import { z } from 'zod';
import type { Driver } from '../results/result.ts';
import { sum } from '../results/statistics.ts';
import { FORMAT, type Outcome, outcomeOf } from '../slo/outcome.ts';
import { type Failure, isMeasured, type Measurement, type ProfileRuns } from '../slo/records.ts';
import { checkSame, mergeConcurrent, readResults, resultSchema } from './files.ts';

const run = z.union([z.object({ failure: z.string() }), z.object({ result: resultSchema })]);
const profile = z.object({
  name: z.string().regex(/^[a-z][a-z0-9-]*$/),
  rate: z.number(),
  seconds: z.number(),
  targets: z.record(z.string(), z.number()),
});
const shape = {
  format: z.literal(FORMAT),
  target: z.string(),
  profiles: z.array(z.object({ profile, runs: z.array(run) })),
};

export function mergeOutcomes(paths: readonly string[]): Outcome {
  const outcomes = readResults<Outcome & { driver: Driver }>(paths, 'slo', shape);
  checkSame(outcomes, 'profiles or settings', ({ profiles, runs, isQuick }) => [
    profiles.map((found) => ({ ...found.profile, rate: 0, processes: 0 })),
    runs,
    isQuick,
  ]);
  const [{ driver: _, ...first }] = outcomes;
  return outcomeOf({
    ...first,
    target: [...new Set(outcomes.map(({ target }) => target))].join(', '),
    drivers: outcomes.length,
    isInterrupted: outcomes.some(({ isInterrupted }) => isInterrupted),
    profiles: first.profiles.map((_, i) => mergeProfile(outcomes.map(({ profiles }) => profiles[i]))),
  });
}

function mergeProfile(parts: readonly ProfileRuns[]): ProfileRuns {
  // An interrupted driver has fewer runs.
  const length = Math.min(...parts.map(({ runs }) => runs.length));
  return {
    ...parts[0],
    profile: { ...parts[0].profile, rate: sum(parts.map((part) => part.profile.rate)) },
    runs: Array.from({ length }, (_, i) => mergeRun(parts.map(({ runs }) => runs[i]))),
  };
}

function mergeRun(parts: readonly (Measurement | Failure)[]): Measurement | Failure {
  const measured = parts.filter(isMeasured);
  return (
    parts.find((part) => !isMeasured(part)) ?? {
      ...measured[0],
      result: mergeConcurrent(measured.map(({ result }) => result)),
    }
  );
}
