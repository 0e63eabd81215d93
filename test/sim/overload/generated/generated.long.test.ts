/**
 * No flood or event costs a healthy application a lock or a session, or gives it an error that the manual doesn't
 * allow. HOLDFAST_OVERLOAD_SEEDS sets the number of scenarios, which begin at HOLDFAST_TEST_SEED.
 */
import { expect, test } from 'vitest';
import { TEST_SEED } from '../../../../harness/seed.ts';
import { drawScenario, runScenario } from './scenario.ts';

const length = Number(process.env['HOLDFAST_OVERLOAD_SEEDS'] ?? 24);
/** Ends a scenario that hangs. The largest take seven minutes of a slow core. */
const SCENARIO_MS = 2_400_000;

test.each(Array.from({ length }, (_, i) => TEST_SEED + i))(
  'seed %i',
  { timeout: SCENARIO_MS },
  async (seed) => {
    const scenario = drawScenario(seed);
    expect(await runScenario(scenario), JSON.stringify(scenario)).toEqual({});
  },
);
