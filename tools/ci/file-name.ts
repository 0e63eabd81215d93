/**
 * A test file's name says how it runs: `NAME[.NEEDS][.front][.KIND][.LEVEL].test.ts`, such as
 * `fencing.etcd.leases.test.ts`. docs/internals/testing.md explains each word.
 */
import { basename } from 'node:path';

/** A file that names none is a unit test. */
export const KINDS = ['lint', 'process', 'compute', 'leases', 'serial'] as const;
export type Kind = 'unit' | (typeof KINDS)[number];

/** Sets of programs besides Node. test/servers/needs.ts lists them. */
export const NEEDS = ['etcd', 'redis', 'audit', 'tools', 'bench', 'clients', 'network'];

/** A file that names none is in the first. */
export const LEVELS = ['ci', 'full', 'release'] as const;
export type Level = (typeof LEVELS)[number];

/** How many files run at once. Most tests spend much of their time waiting for timers, TTLs and leases. */
export const workersOf = (kind: Kind): number => (kind === 'serial' ? 1 : 3);

export interface TestFile {
  readonly path: string;
  readonly kind: Kind;
  readonly level: Level;
  readonly needsOnlyNode: boolean;
  /** It uses the listener, so it also runs with the other front end. */
  readonly usesFront: boolean;
}

export function parseTestFile(path: string): TestFile {
  const words = basename(path, '.test.ts').split('.').slice(1);
  const level = LEVELS.find((one) => one === words.at(-1)) ?? 'ci';
  return {
    path,
    kind: KINDS.find((kind) => kind === words.at(level === 'ci' ? -1 : -2)) ?? 'unit',
    level,
    needsOnlyNode: !words.some((word) => NEEDS.includes(word)),
    usesFront: words.includes('front'),
  };
}
