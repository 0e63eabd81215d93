/** What the search runs. Each job is a command that exits with 0 unless it has found a fault. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { canUnshare } from '../../harness/network/sandbox.ts';
import { ROOT } from '../../harness/servers/holdfast.ts';
import { listTestFiles } from '../ci/test-files.ts';
import type { Kind } from './schedule.ts';

export interface Job {
  readonly env?: Readonly<Record<string, string | number>>;
  /** Its words need no quotes in a shell. */
  readonly command: string;
}

export interface JobKind extends Kind {
  /** What one job runs. */
  readonly unit: string;
  /** Why it can't run on this machine. */
  readonly obstacle?: string | undefined;
  /** How a failure becomes a fixed test. */
  readonly keep: string;
  /** @param first the search's seed, from which each kind counts upward */
  job(first: number, index: number, leftMs: number): Job;
}

const SEEDS_PER_JOB = 10;
const FILES_PER_JOB = 5;
/** The soak starts and checks its servers in addition to its minutes of load. */
const SOAK_OVERHEAD_MINUTES = 2;
const SOAK_MINUTES_MAX = 20;

/** Every core is busy, so threads for garbage collection and compiling would cost more than they save. */
const NODE = 'node --single-threaded --max-semi-space-size=64';
const VITEST = 'npx vitest run --no-file-parallelism';
const ROLLOUTS = 'test/sim/rollouts/';

/** The tests that draw their cases from HOLDFAST_TEST_SEED, need only Node and depend on no lease. */
export const PROPERTY_TESTS = listTestFiles()
  .filter(({ kind, needsOnlyNode }) => needsOnlyNode && (kind === 'unit' || kind === 'compute'))
  .filter(({ level }) => ['ci', 'full'].includes(level))
  .map(({ path }) => path)
  .filter((path) => !path.startsWith(ROLLOUTS))
  .filter((path) =>
    /from '(fast-check|[./]+harness\/seed\.ts)'/.test(readFileSync(join(ROOT, path), 'utf8')),
  );

export const KINDS: readonly JobKind[] = [
  {
    name: 'seeds',
    unit: `${SEEDS_PER_JOB} seeds of the simulation`,
    share: 30,
    keep:
      'HOLDFAST_SIM_SEED=SEED npx vitest run test/sim/sim.compute.test.ts prints the trace, profile and features. ' +
      'Add them to test/sim/kept/kept-seeds.ts, with a mark in the fix.',
    // Consecutive seeds go through all profiles.
    job: (first, index) => ({
      command: `${NODE} test/sim/command.ts ${first + index * SEEDS_PER_JOB} ${SEEDS_PER_JOB} all ${SEEDS_PER_JOB}`,
    }),
  },
  {
    name: 'floods',
    unit: 'a drawn flood',
    share: 20,
    keep: 'Copy the printed scenario into one of the files test/sim/overload/generated/kept-*.',
    job: (first, index) => ({ command: `${NODE} test/sim/overload/generated/command.ts ${first + index}` }),
  },
  {
    name: 'rollouts',
    unit: 'a drawn rollout',
    share: 5,
    keep: `Add the seed to SEEDS in the test in ${ROLLOUTS}.`,
    job: (first, index) => ({
      env: { HOLDFAST_TEST_SEED: first + index, HOLDFAST_SIM_SEEDS: 1 },
      command: `${VITEST} ${ROLLOUTS} -t overlapping`,
    }),
  },
  {
    name: 'properties',
    unit: `${FILES_PER_JOB} files of property tests`,
    share: 10,
    keep: 'Add the printed counterexample to its file, as a test of its own.',
    job: (first, index) => {
      const files = Array.from(
        { length: FILES_PER_JOB },
        (_, i) => PROPERTY_TESTS[(first + index * FILES_PER_JOB + i) % PROPERTY_TESTS.length],
      );
      return { env: { HOLDFAST_TEST_SEED: first + index }, command: `${VITEST} ${files.join(' ')}` };
    },
  },
  {
    name: 'network',
    unit: 'a fault of one machine',
    share: 20,
    aloneMs: 60_000,
    obstacle: canUnshare ? undefined : 'it needs root on Linux, for network namespaces',
    keep: 'Add the fault and the role to the fixed cases of test/e2e/network/others. The logs are in reports/.',
    job: (first, index) => ({
      env: { HOLDFAST_NETWORK_CASE: first + index },
      command: `${VITEST} test/e2e/network/others`,
    }),
  },
  {
    name: 'soak',
    unit: `a soak of up to ${SOAK_MINUTES_MAX} min`,
    share: 15,
    aloneMs: (SOAK_OVERHEAD_MINUTES + 1) * 60_000,
    keep: 'Find the cause in the history and logs in reports/, and script it as a story in test/sim/stories.',
    job: (first, index, leftMs) => {
      const minutes = Math.min(SOAK_MINUTES_MAX, Math.floor(leftMs / 60_000) - SOAK_OVERHEAD_MINUTES);
      return { command: `npm run test:soak -- --minutes ${minutes} --seed ${first + index}` };
    },
  },
];
