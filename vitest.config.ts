/** The projects follow the kinds of test files. A file's name gives its kind: see tools/ci/file-name.ts. */
import { defineConfig, type TestProjectInlineConfiguration } from 'vitest/config';
import { BaseSequencer, type TestSpecification } from 'vitest/node';
import { type Kind, KINDS, NEEDS } from './tools/ci/file-name.ts';

/** These files take a minute or more. Started last, one of them would run alone. */
const LONG = /\/(sim|etcd-faults|fencing|processes|with-server|moving-shards|faults|package)[.\w]*\.ts$/;

/** Vitest sorts by project and file size, unless it knows how long each file took before. */
class LongFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const isLong = ({ moduleId }: TestSpecification): number => Number(LONG.test(moduleId));
    const sorted = await super.sort(files);
    return sorted.sort((a, b) => isLong(b) - isLong(a));
  }
}

/** These limits end a test that hangs. A slow and busy machine must not reach them. */
const TEST_MS = 300_000;
const SLOW_TEST_MS = 600_000;

const filesOf = (kind: Kind): string => `test/**/*.${kind}{,.full}.test.ts`;

type Options = NonNullable<TestProjectInlineConfiguration['test']>;

function project(kind: Kind, options: Options): TestProjectInlineConfiguration {
  const { testTimeout = TEST_MS, setupFiles = [] } = options;
  return {
    test: {
      name: kind,
      include: [filesOf(kind)],
      // One kind runs after the other, so that no test with leases runs beside a compiler or the simulation.
      sequence: { groupOrder: ['unit', ...KINDS].indexOf(kind) },
      // Most tests spend much of their time waiting for timers, TTLs and leases.
      maxWorkers: 3,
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
const COMPUTE_ALONE = [`test/**/*.{${NEEDS.join()}}.compute.test.ts`, 'test/**/*.compute.full.test.ts'];

export default defineConfig({
  test: {
    projects: [
      project('unit', { ...SHARED, include: ['test/**/*.test.ts'], exclude: KINDS.map(filesOf) }),
      project('lint', {}),
      project('process', BUILT),
      project('compute', { ...SLOW, ...SHARED, exclude: COMPUTE_ALONE }),
      project('compute', { ...SLOW, name: 'compute-alone', include: COMPUTE_ALONE }),
      project('leases', SLOW),
      project('serial', { ...SLOW, maxWorkers: 1, maxConcurrency: 32 }),
    ],
    sequence: { sequencer: LongFirst },
    // A process that hangs at the end of a run is a defect in what it tests.
    teardownTimeout: 20_000,
  },
});
