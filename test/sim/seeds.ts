/** Judges the run of a seed in a test. If it has failed, prints how to run it again and the end of its trace. */
import { expect } from 'vitest';
import { featuresText } from './features/features.ts';
import type { RunResult } from './run.ts';

const TAIL_LINES = 80;
const VIOLATIONS_SHOWN = 10;

export function expectPassed(result: RunResult, tailLines = TAIL_LINES): void {
  if (result.violations.length > 0) expect.fail(failureText(result, tailLines));
  // A run without grants proves nothing.
  expect(result.granted).toBeGreaterThan(0);
}

function failureText({ seed, profile, features, violations, tail }: RunResult, tailLines: number): string {
  const lines = violations.slice(0, VIOLATIONS_SHOWN).map(({ rule, text }) => `  ${rule}: ${text}`);
  const more = violations.length > lines.length ? [`  … ${violations.length} in total`] : [];
  return [
    `seed ${seed} (${profile}; ${featuresText(features)}) broke the contract:`,
    ...lines,
    ...more,
    'the end of its trace:',
    ...tail.slice(-tailLines).map((line) => `  ${line}`),
    `again: HOLDFAST_SIM_SEED=${seed} HOLDFAST_SIM_PROFILE=${profile} HOLDFAST_SIM_FEATURES=${featuresText(features)} npx vitest run test/sim/sim.compute.test.ts`,
  ].join('\n');
}
