import { defineConfig } from 'vitest/config';
import { BaseSequencer, type TestSpecification } from 'vitest/node';

/** Tests that start real servers, or Holdfast itself as users start it. */
const SERVERS = [
  'test/{conformance,e2e,cli,deploy}/**/*.test.ts',
  'test/{audit,cache,client,fence}/live/**/*.test.ts',
  'test/shard/etcd/**/*.test.ts',
  // They mostly wait for leases to end, or for etcd to come back.
  'test/chaos/{etcd-faults,fencing,lost-promises,lost-shard,older-copy}.test.ts',
];
/** Those that need the machine for themselves: they measure, or break servers and watch how long they need. */
const FAULTS = [
  'test/chaos/{checker,expiry,processes,takeover}.test.ts',
  'test/bench/{*,peers/*}.test.ts',
  // Installing the package writes 400 MB, and the others wait for their fsyncs.
  'test/cli/package.test.ts',
];

/** Each takes about a minute or more. At the end of a project, one of them would run alone. */
const LONG = [
  'test/sim/sim.test.ts',
  'test/e2e/api.test.ts',
  'test/chaos/etcd-faults.test.ts',
  'test/chaos/fencing.test.ts',
  'test/cli/client/with-server.test.ts',
  'test/e2e/moving-shards.test.ts',
  'test/client/live/faults.test.ts',
];

/** Vitest begins with the largest files unless it knows how long each took before, as it never does in CI. */
class LongFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const isLong = ({ moduleId }: TestSpecification) => Number(LONG.some((file) => moduleId.endsWith(file)));
    const group = ({ project }: TestSpecification) => project.config.sequence.groupOrder;
    const sorted = await super.sort(files);
    return sorted.sort((a, b) => group(a) - group(b) || isLong(b) - isLong(a));
  }
}

const servers = {
  globalSetup: 'test/servers/setup.ts',
  testTimeout: 120_000,
  hookTimeout: 180_000,
};

export default defineConfig({
  test: {
    projects: [
      {
        test: {
          name: 'parts',
          include: ['test/**/*.test.ts'],
          exclude: [...SERVERS, ...FAULTS],
          testTimeout: 30_000,
          hookTimeout: 30_000,
          maxWorkers: 2,
          sequence: { groupOrder: 0 },
        },
      },
      {
        test: {
          ...servers,
          name: 'servers',
          include: SERVERS,
          exclude: FAULTS,
          maxWorkers: 2,
          sequence: { groupOrder: 1 },
        },
      },
      {
        test: {
          ...servers,
          name: 'faults',
          include: FAULTS,
          // One file at a time: each has servers of its own that compete for processors and the disk's fsyncs.
          maxWorkers: 1,
          // Of the tests of a file that say that they can run side by side.
          maxConcurrency: 3,
          sequence: { groupOrder: 2 },
        },
      },
    ],
    sequence: { sequencer: LongFirst },
    // A process that hangs at the end of a run is a defect in what it tests.
    teardownTimeout: 20_000,
  },
});
