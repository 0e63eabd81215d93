/**
 * The groups of tests. `npm test` runs `unit`, `isolated` and `embedded`. The files of `heavy`, `package` and
 * `waiting` are listed here. Every other file has its group in its name, such as
 * `takeover.etcd.test.ts`.
 * The group `lint` checks the source tree instead of behaviour, so `npm run lint` runs it.
 */
import { defineConfig, type TestProjectInlineConfiguration } from 'vitest/config';
import { BaseSequencer, type TestSpecification } from 'vitest/node';

const NAMED_GROUPS = ['long', 'etcd', 'redis', 'audit', 'tools', 'bench', 'network'];
/** The other groups run their servers on the image's Node, with uWebSockets.js. */
const ON_OWN_NODE = [
  'unit',
  'isolated',
  'heavy',
  'package',
  'embedded',
  'waiting',
  'node-front',
  'long',
  'nodes',
];
/** They keep the cores busy and depend on no lease, so they end before any other group starts. */
const FIRST = ['lint', 'unit', 'isolated', 'heavy', 'package'];
const LINT = 'test/**/*.lint.test.ts';
const CLIENTS = 'test/**/*.clients.test.ts';
const NODE_VERSIONS = 'test/node-versions/*.test.ts';
const GROUPED_BY_NAME = [`test/**/*.{${NAMED_GROUPS.join(',')}}.test.ts`, LINT, CLIENTS, NODE_VERSIONS];
/**
 * They replace modules or change global state, so each gets its own process. Other unit tests share processes
 * and modules, because loading those takes longer than most of the tests.
 */
const ISOLATED = [
  'test/{api/added-option,bench/alternatives/measure,storage/embedded/{copy,folder-lock}}.test.ts',
  'test/{client/tracing,platform/{secrets/startup,traces/traces}}.test.ts',
];
/** They start the program from dist/, as users do. */
const PROGRAM = [
  'test/{e2e,deploy}/**/*.test.ts',
  'test/cli/*.test.ts',
  'test/cli/!(capacity)/**/*.test.ts',
  'test/**/live/**/*.test.ts',
];
/** It needs dist/, and runs the compiler. */
const PACKAGE = 'test/client/package.test.ts';
/** Unit tests of the tooling, and those that compute for long. CI runs them beside compilers. */
const HEAVY = [
  'test/{bench,chaos,ci,loadtest,soak,tools}/**/*.test.ts',
  'test/sim/**/!(sim).test.ts',
  'test/{api/waits/waits-truth,api/multi-step/coordinators.property,audit/publisher}.test.ts',
  'test/{cluster/membership/membership,lock/table/arena,lock/reference/invariants}.test.ts',
  'test/lock/{machine-bench,journal/{undo,trail,durable},table/ended-tokens}.test.ts',
  'test/{api/transports/sockets/request-table,audit/trimmer,cli/capacity/bill,storage/embedded/crash}.test.ts',
  'test/worker/{maintenance/shard-ttls,ops/fast-path,ownership/handover/{leaving,move-races}}.test.ts',
];
/** They spend long waiting for commands, servers and timeouts. CI runs them beside the tests on etcd. */
const WAITING = [
  'test/cli/{client/with-server,dev/*,doctor/doctor}.test.ts',
  'test/{deploy/machine,e2e/incidents,storage/etcd/channel}.test.ts',
  'test/{client/live/one-server,e2e/access/access,storage/etcd/http2/connection}.test.ts',
];
/** They use the listener, so they run once more with `--front node`. */
const API = [
  'test/api/**/{http,http-*,*-http,*-socket,exceptions,host-check,keys,lifecycle,listing,orphans,processes}.test.ts',
  'test/api/**/{processes-waits,routes,stalls,starting,tls,umlauts,waiting,watching,listener}.test.ts',
  'test/cluster/peers/wire.test.ts',
  'test/e2e/{api,access/tls}.test.ts',
];

/**
 * Each takes about a minute or more. Started last, one of them would run alone. Together they use up the
 * CPU, so the API suites, which have short TTLs, are not among them.
 */
const LONG =
  /\/(sim|etcd-faults|fencing|processes|with-server|moving-shards|faults|programs|slo|package)[.\w]*\.ts$/;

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
/** Single tests of these groups take up to half of this on two slow cores. */
const SLOW_TEST_MS = 600_000;
const SLOW_GROUPS = ['long', 'tools', 'bench'];

function group(name: string, test: TestProjectInlineConfiguration['test']): TestProjectInlineConfiguration {
  const limitMs = SLOW_GROUPS.includes(name) ? SLOW_TEST_MS : TEST_MS;
  return {
    test: {
      name,
      testTimeout: limitMs,
      hookTimeout: limitMs,
      // One process transforms the modules for all workers, which wait for it. Later runs and stages reuse its work.
      experimental: { fsModuleCache: true },
      sequence: { groupOrder: FIRST.includes(name) ? 0 : 1 },
      ...test,
      setupFiles: ['test/seed-properties.ts', test?.setupFiles ?? []].flat(),
      env: { ...(ON_OWN_NODE.includes(name) && { HOLDFAST_TEST_NODE: process.execPath }), ...test?.env },
    },
  };
}

const SETUP = { globalSetup: 'test/servers/setup.ts' };
const SHARED_PROCESS = { isolate: false, setupFiles: 'test/shared-process.ts' };

export default defineConfig({
  test: {
    projects: [
      group('lint', { include: [LINT] }),
      group('unit', {
        include: ['test/**/*.test.ts'],
        exclude: [...ISOLATED, PACKAGE, ...PROGRAM, ...HEAVY, ...WAITING, ...GROUPED_BY_NAME],
        ...SHARED_PROCESS,
      }),
      group('isolated', { include: ISOLATED }),
      group('heavy', {
        ...SHARED_PROCESS,
        include: HEAVY,
        exclude: [...ISOLATED, ...PROGRAM, ...GROUPED_BY_NAME],
      }),
      group('package', { ...SETUP, include: [PACKAGE] }),
      group('embedded', { ...SETUP, include: PROGRAM, exclude: [...WAITING, ...GROUPED_BY_NAME] }),
      group('waiting', { ...SETUP, include: WAITING, exclude: GROUPED_BY_NAME }),
      group('node-front', { ...SETUP, include: API, env: { HOLDFAST_TEST_FRONT: 'node' } }),
      ...NAMED_GROUPS.map((name) => group(name, { ...SETUP, include: [`test/**/*.${name}.test.ts`] })),
      group('clients', { ...SETUP, include: [CLIENTS], maxConcurrency: 32 }),
      group('nodes', { ...SETUP, include: [NODE_VERSIONS] }),
    ],
    // Tests with servers spend most of their time waiting for TTLs and leases.
    maxWorkers: 3,
    sequence: { sequencer: LongFirst },
    // A process that hangs at the end of a run is a defect in what it tests.
    teardownTimeout: 20_000,
  },
});
