/**
 * Runs whole clusters with faults from a seed. profiles.compute.full.test.ts has a seed of every profile, and
 * `npm run search` tries new ones. These variables replay one run instead, with the whole tail of its trace:
 *
 *   HOLDFAST_SIM_SEED=42
 *   HOLDFAST_SIM_PROFILE=kills          instead of the one that the seed selects
 *   HOLDFAST_SIM_FEATURES=keys,places   instead of those that the seed draws (features/); or none
 */
import { env } from 'node:process';
import { expect, it } from 'vitest';
import { bundledRun } from './bundled.ts';
import { restoreLimits } from './drawn-limits.ts';
import { type Features, parseFeatures } from './features/features.ts';
import type { ProfileName } from './profiles.ts';
import { run } from './run.ts';
import { expectPassed } from './seeds.ts';

/** docs/reference/guarantees.md cites this file for sessions, jobs, aborts and early releases, so the features are not drawn. */
const QUICK_RUNS: readonly [ProfileName, Features][] = [
  ['everything', ['codecs', 'keys', 'wideSessions', 'standby', 'aborts', 'jobs']],
  ['kills', ['codecs', 'gateways', 'jobs', 'earlyReleases']],
  ['waits', ['codecs', 'namespaces', 'quotas', 'standby', 'gateways', 'aborts', 'jobs']],
  ['homes', ['codecs', 'audit', 'shardOrder', 'wideSessions']],
  ['moves', ['codecs', 'places', 'gateways', 'storedKeys', 'diagnosis']],
];

if (env.HOLDFAST_SIM_SEED === undefined) {
  const runSeed = bundledRun();
  it.each(QUICK_RUNS)('the simulation keeps the contract in the profile %s', async (profile, features) => {
    const result = await runSeed(1, profile, features);
    expectPassed(result);
    expect(result.granted).toBeGreaterThan(50);
  });
} else {
  it(`seed ${env.HOLDFAST_SIM_SEED} keeps the contract`, async () => {
    const profile = env.HOLDFAST_SIM_PROFILE as ProfileName | undefined;
    // Without the bundle, stack traces name the sources.
    const running = run(Number(env.HOLDFAST_SIM_SEED), profile, parseFeatures(env.HOLDFAST_SIM_FEATURES));
    expectPassed(await running.finally(restoreLimits), Infinity);
  });
}
