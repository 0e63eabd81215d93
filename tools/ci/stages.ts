/**
 * The stages of CI, in the order in which they run. `.ci/run` runs the first level and the stages that follow the
 * change, `npm run ci:full` the first two levels, and `npm run release` all three.
 *
 * A pause of a second or two ends a lease or gets a process evicted. So tests that depend on leases never share a
 * stage with compilers, JVMs or the simulation, and a file that has both runs alone.
 */
import { baseOfChange } from './change.ts';
import { type Kind, type Level, LEVELS, type TestFile } from './file-name.ts';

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
  /** It runs the part of a later level that belongs to the change, so that level doesn't include it. */
  readonly followsChange?: true;
  /** It runs the files of these kinds and of its level. */
  readonly kinds?: readonly Kind[];
  /** It runs these files of other stages again, in a different way. */
  readonly repeats?: (file: TestFile) => boolean;
  /** It is printed when the stage starts. */
  readonly env?: () => Record<string, string>;
}

/** A large change gets a sample of its mutations: none starts after this time. */
export const CHANGED_MUTATIONS_MINUTES = 2;

function stagesOfKinds(level: Level): Stage[] {
  const stage = (kind: Kind, purpose: string): Stage => ({
    name: level === 'ci' ? kind : `${kind}.${level}`,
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

function etcdStage(version: string, level: Level, purpose: string, paths: RegExp): Stage {
  return {
    name: `etcd-${version}`,
    level,
    purpose: `${purpose} on etcd ${version}`,
    repeats: ({ path }) => paths.test(path),
    env: () => ({ HOLDFAST_TEST_ETCD: version }),
  };
}

const isConformance = ({ path }: TestFile): boolean => path.includes('/conformance.clients.');

/** selection.ts chooses its files. It comes last in its level, because it takes the time that is left. */
export const CHANGED_FILES: Stage = {
  name: 'changed-files',
  level: 'ci',
  purpose: 'the files of the second level that belong to this change',
  followsChange: true,
};

export const STAGES: readonly Stage[] = [
  { name: 'types', level: 'ci', purpose: 'the type check', script: 'typecheck', isCheck: true },
  {
    name: 'lint',
    level: 'ci',
    purpose: "oxlint, prettier, the layout rules, the mutation strings and the levels' budgets",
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
  {
    name: 'changed-mutations',
    level: 'ci',
    purpose: 'deliberate bugs in the files of this change must be caught',
    script: 'test:mutations',
    followsChange: true,
    env: () => ({
      HOLDFAST_MUTATIONS_SINCE: baseOfChange(),
      HOLDFAST_MUTATIONS_MINUTES: String(CHANGED_MUTATIONS_MINUTES),
    }),
  },
  CHANGED_FILES,
  ...stagesOfKinds('full'),
  {
    name: 'node-front',
    level: 'full',
    purpose: 'the API with --front node',
    repeats: ({ usesFront, kind }) => usesFront && kind !== 'unit',
    env: () => ({ HOLDFAST_TEST_FRONT: 'node' }),
  },
  etcdStage('3.4', 'full', "the store's conformance", /conformance\/store\.etcd/),
  etcdStage('3.7', 'full', "the store's conformance, backup and restore", /\/(store|maintenance)\.etcd/),
  ...stagesOfKinds('release'),
  ...['uws', 'node'].map((front): Stage => ({
    name: `nginx-${front}`,
    level: 'release',
    purpose: `the conformance of all clients through the supplied nginx, with --front ${front}`,
    repeats: isConformance,
    env: () => ({ HOLDFAST_TEST_BEHIND_NGINX: front }),
  })),
  {
    name: 'direct-routing',
    level: 'release',
    purpose: 'the conformance of the TypeScript client with direct routing and a wrong map',
    repeats: isConformance,
    env: () => ({ HOLDFAST_TEST_ROUTING: 'direct' }),
  },
  {
    name: 'mutations',
    level: 'release',
    purpose: 'all deliberate bugs must be caught',
    script: 'test:mutations',
    env: () => ({ HOLDFAST_MUTATIONS_SINCE: '' }),
  },
  { name: 'image', level: 'release', purpose: 'the image; needs Linux and root', script: 'test:image' },
  {
    name: 'compare',
    level: 'release',
    purpose: 'this version must not be slower than the latest release',
    script: 'bench',
    args: ['compare'],
    isCheck: true,
  },
  {
    name: 'packages',
    level: 'release',
    purpose: 'the packages for build/release/, installed and used',
    script: 'pack:all',
    isCheck: true,
  },
];

export function stagesOfLevel(level: Level): Stage[] {
  const stages = STAGES.filter((stage) => LEVELS.indexOf(stage.level) <= LEVELS.indexOf(level));
  return stages.filter(({ followsChange }) => level === 'ci' || !followsChange);
}

export function stageOf({ kind, level }: TestFile): Stage | undefined {
  return STAGES.find((stage) => stage.level === level && stage.kinds?.includes(kind));
}

export function filesOfStage(stage: Stage, all: readonly TestFile[]): TestFile[] {
  return all.filter((file) => stageOf(file) === stage || stage.repeats?.(file));
}
