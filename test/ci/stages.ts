/**
 * The stages of CI, in the order in which they run. `.ci/run` runs the first level, and `npm run ci:full` both.
 *
 * A pause of a second or two ends a lease or gets a process evicted. So tests that depend on leases never share a
 * stage's workers with compilers, JVMs or the simulation, and a file that has both runs alone.
 */
import { randomInt } from 'node:crypto';

export type Level = 'ci' | 'full';

export interface TestFile {
  /** From the root of the repository. */
  readonly path: string;
  /** Its project in vitest.config.ts. */
  readonly group: string;
}

export interface Stage {
  readonly name: string;
  readonly level: Level;
  readonly purpose: string;
  /** A script in package.json. Without one, the stage runs vitest on its files. */
  readonly script?: string;
  /** The arguments of a check. */
  readonly args?: readonly string[];
  /** The script is a check, so nothing in it counts as a test. */
  readonly isCheck?: true;
  /** It runs the files of these groups that no stage names. */
  readonly groups?: readonly string[];
  /** It runs the files of named groups whose paths contain one of these strings. */
  readonly paths?: readonly string[];
  /** It also runs these files of other stages, in a different way. */
  readonly repeats?: (file: TestFile, all: readonly TestFile[]) => boolean;
  /** How many files run at the same time. */
  readonly workers?: number;
  /** The test runner itself runs on the image's Node, for tests that have the listener in their own process. */
  readonly isOnImageNode?: true;
  /** It is printed when the stage starts. */
  readonly env?: () => Record<string, string>;
}

/** Tests with servers spend most of their time waiting for TTLs and leases. */
const WAITING_WORKERS = 3;
const NEW_SEEDS = 100;

export const STAGES: readonly Stage[] = [
  { name: 'types', level: 'ci', purpose: 'the type check', script: 'typecheck', isCheck: true },
  {
    name: 'lint',
    level: 'ci',
    purpose: 'oxlint, prettier, the layout rules and the mutation strings',
    script: 'lint',
    isCheck: true,
    groups: ['lint'],
  },
  {
    name: 'test',
    level: 'ci',
    purpose: "the README's test command, on this Node",
    script: 'test',
    groups: ['unit', 'isolated', 'embedded'],
  },
  {
    name: 'uws',
    level: 'ci',
    purpose: "the listener's unit tests, on the image's Node with uWebSockets.js",
    repeats: ({ path, group }, all) =>
      group === 'unit' && all.some((one) => one.path === path && one.group === 'node-front'),
    workers: WAITING_WORKERS,
    isOnImageNode: true,
    env: () => ({ HOLDFAST_TEST_FRONT: 'uws' }),
  },
  {
    name: 'compute',
    level: 'ci',
    purpose:
      "tests that depend on no lease: models, tooling, the clients' linters, the archive, alert rules, deployment files",
    groups: ['heavy', 'package'],
    paths: [
      'audit/live/archive.audit',
      'audit/live/query-cost.audit',
      'audit/live/stores.audit',
      'stored-trail.audit',
      'doctor/archive.audit',
      'clients/exports.clients',
      'clients/linters.clients',
      'dev/provide-',
      'observe/rules.tools',
      'deploy/machine.tools',
      'durability.tools',
      'tools/commit.long',
      'lossy-links.long',
    ],
    workers: WAITING_WORKERS,
  },
  {
    name: 'leases',
    level: 'ci',
    purpose: 'etcd, Redis, commands, several processes, and the upgrade from the latest release',
    groups: ['etcd', 'redis', 'waiting'],
    paths: [
      'fence/live/',
      'audit/follower.long',
      'audit/live/log.long',
      'admin/damaged-group.long',
      'maintenance/backup.long',
      'maintenance/restore.long',
      'embedded-restore.long',
    ],
    workers: WAITING_WORKERS,
  },
  {
    name: 'serial',
    level: 'ci',
    purpose: 'tests with both leases and a JVM or compiler: the soak test, the four clients, network faults',
    groups: ['audit', 'clients', 'long', 'network', 'tools'],
    // The first allows no eviction besides those that it causes, and the second loads both cores.
    paths: ['chaos/eviction.etcd', 'bench/compare/compare.bench'],
    workers: 1,
  },
  {
    name: 'slow',
    level: 'full',
    purpose: 'the slowest tests that depend on leases',
    paths: [
      'gateways/api.etcd',
      'gateways/operations.etcd',
      'chaos/lost-promises.etcd',
      'chaos/lost-shard.etcd',
      'doctor/agreement.etcd',
      'maintenance/maintenance.etcd',
      'restore-places.etcd',
      'etcd-restrictions.etcd',
      'live/balancer.etcd',
      'dev/up.etcd',
      'e2e/regions.etcd',
      'deploy/key-rotation.etcd',
      'moving-shards.etcd',
      'shards/changing-shards.',
      'dev/up-processes.etcd',
      'client/live/faults.long',
      'client/live/random-faults.long',
      'recovery-sequences.long',
      'client/examples.long',
      'cli/keys.long',
      'any-request.long',
      'e2e/age.long',
      'stored-backups.etcd',
      'stored-older.etcd',
    ],
    workers: WAITING_WORKERS,
  },
  {
    name: 'gateways',
    level: 'full',
    purpose: "21 gateways through an owner's death",
    paths: ['gateways/fleet.etcd'],
    workers: 1,
  },
  {
    name: 'network',
    level: 'full',
    purpose: 'every partial fault of one of three machines, and holdfast slo; needs Linux and root',
    paths: ['others.network', 'service-levels.network'],
    workers: 1,
  },
  {
    name: 'brokers',
    level: 'full',
    purpose: 'the audit trail on three Kafka brokers, while each stops in turn',
    paths: ['audit/live/brokers.audit'],
    workers: 1,
  },
  {
    name: 'kafka',
    level: 'full',
    purpose: 'publishers and sinks through faults of a real broker',
    paths: ['audit/live/kafka.audit', 'audit/live/sinks.audit', 'stored-publisher.audit'],
    workers: 1,
  },
  {
    name: 'etcd-3.7',
    level: 'full',
    purpose: 'storage conformance, backup and restore on etcd 3.7, and the upgrade from 3.6 under load',
    paths: ['etcd-upgrade.etcd'],
    repeats: ({ path }) => /conformance\/store\.etcd|maintenance\/maintenance\.etcd/.test(path),
    workers: 1,
    env: () => ({ HOLDFAST_TEST_ETCD: '3.7' }),
  },
  {
    name: 'client-builds',
    level: 'full',
    purpose: 'the unit tests and guides of the Python, Go and Java clients, and the oldest and newest Python',
    paths: [
      'java.clients',
      'packages.clients',
      'python-versions.clients',
      'recipes.clients',
      'schedulers.clients',
    ],
    workers: 1,
  },
  {
    name: 'generated',
    level: 'full',
    purpose: 'Ruby, PHP and Rust clients from the OpenAPI document, and the example of "Other languages"',
    paths: ['generated.clients'],
    workers: 1,
  },
  {
    name: 'client-limits',
    level: 'full',
    purpose: 'each client at the documented limits, beside a lock that must survive',
    paths: ['limits.clients'],
    workers: 1,
  },
  {
    name: 'client-table',
    level: 'full',
    purpose: "each client's groups, long queues, watches, new sessions and routing under seven conditions",
    paths: ['table.clients'],
    workers: 1,
  },
  ...['uws', 'node'].map((front): Stage => ({
    name: `nginx-${front}`,
    level: 'full',
    purpose: `the conformance of all clients through the supplied nginx, with --front ${front}`,
    repeats: ({ path }) => path.includes('conformance.clients'),
    workers: 1,
    env: () => ({ HOLDFAST_TEST_BEHIND_NGINX: front }),
  })),
  {
    name: 'direct-routing',
    level: 'full',
    purpose: 'the conformance of the TypeScript client with direct routing and a wrong map',
    repeats: ({ path }) => path.includes('conformance.clients'),
    workers: 1,
    env: () => ({ HOLDFAST_TEST_ROUTING: 'direct' }),
  },
  {
    name: 'tools',
    level: 'full',
    purpose: 'browsers, terminals, alerts, Kubernetes, the installed packages',
    paths: [
      'terminal.tools',
      'observe/observe.tools',
      'cli/dns.tools',
      'cli/documents.tools',
      'cli/package.tools',
      'live/browser.tools',
      'packed/client.tools',
      'deploy/first-cluster.tools',
      'deploy/helm.tools',
      'deploy/image.tools',
      'deploy/kubernetes.tools',
      'e2e/console',
      'e2e/logs.tools',
    ],
    workers: 1,
  },
  {
    name: 'package-managers',
    level: 'full',
    purpose: 'the tarballs and the Git URL with npm 12, pnpm, Yarn and Bun',
    paths: ['package-managers.tools'],
    workers: 1,
  },
  {
    name: 'node-hosts',
    level: 'full',
    purpose: 'the TypeScript client in bundlers, Next.js and Express, and the commands behind proxies',
    paths: ['frameworks.tools', 'forward-proxy.tools', 'behind-nginx.tools'],
    workers: 1,
  },
  {
    name: 'python-hosts',
    level: 'full',
    purpose: 'the Python client in gunicorn, uWSGI, Celery and others',
    paths: ['python-hosts.clients', 'frameworks.clients'],
    workers: 1,
  },
  { name: 'bench', level: 'full', purpose: 'short runs of the benchmarks', groups: ['bench'], workers: 1 },
  { name: 'k6', level: 'full', purpose: 'the k6 scripts', paths: ['k6.bench'], workers: 1 },
  {
    name: 'nodes',
    level: 'full',
    purpose: 'the API with --front node, on this Node and on 22, 24 and 26',
    groups: ['node-front', 'nodes'],
    workers: 2,
  },
  {
    name: 'simulation',
    level: 'full',
    purpose: 'more fixed seeds of the simulations and the models, and the specification',
    paths: [
      'sim/sim.long',
      'simulation/simulation.long',
      'coordinators.long',
      'client/faults.long',
      'model.long',
      'quint.long',
      'age/levelling.long',
      'growth/growth.long',
      'generated/generated.long',
    ],
    workers: 2,
  },
  {
    name: 'seeds',
    level: 'full',
    purpose: 'simulation seeds that are new on each run',
    repeats: ({ path }) => path === 'test/sim/sim.test.ts',
    env: () => ({
      HOLDFAST_SIM_FROM: process.env['HOLDFAST_SIM_FROM'] ?? String(randomInt(1_000, 1_000_000_000)),
      HOLDFAST_SIM_SEEDS: process.env['HOLDFAST_SIM_SEEDS'] ?? String(NEW_SEEDS),
    }),
  },
  { name: 'mutations', level: 'full', purpose: 'deliberate bugs must be caught', script: 'test:mutations' },
  {
    name: 'release',
    level: 'full',
    purpose: 'the packages of a release, installed and used',
    script: 'release',
    // No stage depends on the machine's speed. The nightly workflow compares in a job of its own.
    args: ['--no-compare'],
    isCheck: true,
  },
  { name: 'image', level: 'full', purpose: 'the image; needs Linux and root', script: 'test:image' },
  {
    name: 'workflows',
    level: 'full',
    purpose: 'actionlint',
    paths: ['workflows.tools'],
  },
];

/** A file without a group in its name always runs in the stage of its group. */
const NAMED_GROUP = /\.\w+\.test\.ts$/;

/** Returns the stage that names the file, or else the one for its group. */
export function stageOf(file: TestFile, stages = STAGES): Stage | undefined {
  const isNamedBy = ({ paths }: Stage) => paths?.some((part) => file.path.includes(part));
  const naming = NAMED_GROUP.test(file.path) ? stages.find(isNamedBy) : undefined;
  return naming ?? stages.find(({ groups }) => groups?.includes(file.group));
}

export function filesOfStage(stage: Stage, all: readonly TestFile[]): TestFile[] {
  return all.filter((file) => stageOf(file) === stage || stage.repeats?.(file, all));
}
