/**
 * Runs whole clusters with faults from a seed. By default it runs a few seeds;
 * sim.compute.full.test.ts continues until each profile has had three.
 *
 *   HOLDFAST_SIM_SEEDS=5000   how many seeds
 *   HOLDFAST_SIM_FROM=1000    the first of them
 *   HOLDFAST_SIM_SEED=42      this one only, with the whole tail of its trace
 *   HOLDFAST_SIM_PROFILE=kills
 *   HOLDFAST_SIM_FEATURES=keys,places   instead of those that each seed draws (features/); or none
 */
import { env } from 'node:process';
import { describe, it } from 'vitest';
import { parseFeatures } from './features/features.ts';
import type { ProfileName } from './profiles.ts';
import { expectSeedsPass, QUICK_SEEDS, timeLimitMs } from './seeds.ts';

const one = env.HOLDFAST_SIM_SEED === undefined ? undefined : Number(env.HOLDFAST_SIM_SEED);
const profile = env.HOLDFAST_SIM_PROFILE as ProfileName | undefined;
const features = parseFeatures(env.HOLDFAST_SIM_FEATURES);
const from = one ?? Number(env.HOLDFAST_SIM_FROM ?? QUICK_SEEDS.from);
const count = one === undefined ? Number(env.HOLDFAST_SIM_SEEDS ?? QUICK_SEEDS.count) : 1;
const ALL_MS = timeLimitMs(count);

describe('simulation', () => {
  it('keeps the contract whatever fails', () => expectSeedsPass(from, count, profile, features), ALL_MS);
});
