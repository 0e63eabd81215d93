import { it } from 'vitest';
import { PROFILE_NAMES } from './run.ts';
import { expectSeedsPass } from './seeds.ts';

const profiles = PROFILE_NAMES.length;

it(
  'the simulation keeps the contract with two more seeds for each profile',
  () => expectSeedsPass(profiles, 2 * profiles),
  900_000,
);
