/**
 * The stages of CI, in the order in which they run. `.ci/run` runs the first level, and `npm run ci:full` both.
 *
 * A pause of a second or two ends a lease or gets a process evicted. So tests that depend on leases never share a
 * stage with compilers, JVMs or the simulation, and a file that has both runs alone.
 */
import { randomInt } from 'node:crypto';
import type { Kind, Level, TestFile } from './file-name.ts';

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
  /** It runs the files of these kinds and of its level. */
  readonly kinds?: readonly Kind[];
  /** It runs these files of other stages again, in a different way. */
  readonly repeats?: (file: TestFile) => boolean;
  /** It is printed when the stage starts. */
  readonly env?: () => Record<string, string>;
}

const NEW_SEEDS = 100;

function stagesOfKinds(level: Level): Stage[] {
  const stage = (kind: Kind, purpose: string): Stage => ({
    name: level === 'full' ? `${kind}.full` : kind,
    level,
    purpose,
    kinds: [kind],
  });
  return [
    stage('compute', 'tests that depend on no lease'),
    stage('leases', 'tests that depend on leases, and mostly wait'),
    stage('serial', 'tests that depend on leases and load the machine, one file at a time'),
  ];
}

function only(...paths: string[]): (file: TestFile) => boolean {
  return ({ path }) => paths.includes(path);
}

const CONFORMANCE = only('test/conformance/conformance.clients.serial.test.ts');

export const STAGES: readonly Stage[] = [
  { name: 'types', level: 'ci', purpose: 'the type check', script: 'typecheck', isCheck: true },
  {
    name: 'lint',
    level: 'ci',
    purpose: 'oxlint, prettier, the layout rules and the mutation strings',
    script: 'lint',
    isCheck: true,
    kinds: ['lint'],
  },
  {
    name: 'test',
    level: 'ci',
    purpose: "the README's test command",
    script: 'test',
    kinds: ['unit', 'process'],
  },
  {
    name: 'node-listener',
    level: 'ci',
    purpose: "the listener's unit tests, with node:http",
    repeats: ({ usesFront, kind }) => usesFront && kind === 'unit',
    env: () => ({ HOLDFAST_TEST_FRONT: 'node' }),
  },
  ...stagesOfKinds('ci'),
  ...stagesOfKinds('full'),
  {
    name: 'node-front',
    level: 'full',
    purpose: 'the API with --front node',
    repeats: ({ usesFront }) => usesFront,
    env: () => ({ HOLDFAST_TEST_FRONT: 'node' }),
  },
  {
    name: 'etcd-3.7',
    level: 'full',
    purpose: 'storage conformance, backup and restore on etcd 3.7',
    repeats: only(
      'test/storage/conformance/store.etcd.leases.test.ts',
      'test/cli/maintenance/maintenance.etcd.leases.full.test.ts',
    ),
    env: () => ({ HOLDFAST_TEST_ETCD: '3.7' }),
  },
  ...['uws', 'node'].map((front): Stage => ({
    name: `nginx-${front}`,
    level: 'full',
    purpose: `the conformance of all clients through the supplied nginx, with --front ${front}`,
    repeats: CONFORMANCE,
    env: () => ({ HOLDFAST_TEST_BEHIND_NGINX: front }),
  })),
  {
    name: 'direct-routing',
    level: 'full',
    purpose: 'the conformance of the TypeScript client with direct routing and a wrong map',
    repeats: CONFORMANCE,
    env: () => ({ HOLDFAST_TEST_ROUTING: 'direct' }),
  },
  {
    name: 'seeds',
    level: 'full',
    purpose: 'simulation seeds that are new on each run',
    repeats: only('test/sim/sim.test.ts'),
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
];

export function stageOf({ kind, level }: TestFile): Stage | undefined {
  return STAGES.find((stage) => stage.level === level && stage.kinds?.includes(kind));
}

export function filesOfStage(stage: Stage, all: readonly TestFile[]): TestFile[] {
  return all.filter((file) => stageOf(file) === stage || stage.repeats?.(file));
}
