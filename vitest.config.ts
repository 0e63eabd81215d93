/** The projects follow the kinds of test files. A file's name gives its kind: see tools/ci/file-name.ts. */
import { relative } from 'node:path';
import { defineConfig, type TestProjectInlineConfiguration } from 'vitest/config';
import { BaseSequencer, type TestSpecification } from 'vitest/node';
import { readDurations } from './tools/ci/durations.ts';
import { type Kind, KINDS, NEEDS, workersOf } from './tools/ci/file-name.ts';

/** A long file that starts last would run alone. */
class LongFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const durations = readDurations();
    const secondsOf = ({ moduleId }: TestSpecification): number =>
      durations[relative(this.ctx.config.root, moduleId)] ?? 0;
    return files.toSorted((a, b) => secondsOf(b) - secondsOf(a));
  }
}

/** These limits end a test that hangs. A slow and busy machine must not reach them. */
const TEST_MS = 300_000;
const SLOW_TEST_MS = 600_000;

const filesOf = (kind: Kind): string => `test/**/*.${kind}{,.full,.release}.test.ts`;

type Options = NonNullable<TestProjectInlineConfiguration['test']>;

function project(kind: Kind, options: Options): TestProjectInlineConfiguration {
  const { testTimeout = TEST_MS, setupFiles = [] } = options;
  return {
    test: {
      name: kind,
      include: [filesOf(kind)],
      // One kind runs after the other, so that no test with leases runs beside a compiler or the simulation.
      sequence: { groupOrder: ['unit', ...KINDS].indexOf(kind) },
      maxWorkers: workersOf(kind),
      // One process transforms the modules for all workers, which wait for it. Later runs and stages reuse its work.
      fsModuleCache: true,
      // The start of a test would clear the mocks of those that run concurrently.
      clearMocks: false,
      ...options,
      testTimeout,
      hookTimeout: testTimeout,
      setupFiles: ['test/before-each-file.ts', setupFiles].flat(),
    },
  };
}

const BUILT = { globalSetup: 'test/servers/setup.ts' };
const SLOW = { ...BUILT, testTimeout: SLOW_TEST_MS };
/** Loading and optimizing the modules takes longer than most tests that need no server. */
const SHARED = { isolate: false, setupFiles: 'test/shared-process.ts' };
const COMPUTE_ALONE = [
  `test/**/*.{${NEEDS.join()}}.compute.test.ts`,
  'test/**/*.compute.{full,release}.test.ts',
];

export default defineConfig({
  test: {
    projects: [
      project('unit', { ...SHARED, include: ['test/**/*.test.ts'], exclude: KINDS.map(filesOf) }),
      project('lint', {}),
      project('process', BUILT),
      project('compute', { ...SLOW, ...SHARED, exclude: COMPUTE_ALONE }),
      project('compute', { ...SLOW, name: 'compute-alone', include: COMPUTE_ALONE }),
      project('leases', SLOW),
      project('serial', { ...SLOW, maxConcurrency: 32 }),
    ],
    sequence: { sequencer: LongFirst },
    // A process that hangs at the end of a run is a defect in what it tests.
    teardownTimeout: 20_000,
  },
});
