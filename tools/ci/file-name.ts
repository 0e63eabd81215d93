/**
 * A test file's name says how it runs: `NAME[.NEEDS][.front][.KIND][.full].test.ts`, such as
 * `takeover.etcd.leases.test.ts`. docs/internals/testing.md explains each word.
 */
import { basename } from 'node:path';

/** A file that names none is a unit test. */
export const KINDS = ['lint', 'process', 'compute', 'leases', 'serial'] as const;
export type Kind = 'unit' | (typeof KINDS)[number];

/** Sets of programs besides Node. test/servers/needs.ts lists them. */
export const NEEDS = ['etcd', 'redis', 'audit', 'tools', 'bench', 'clients', 'network'];

export type Level = 'ci' | 'full';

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
  const level = words.at(-1) === 'full' ? 'full' : 'ci';
  return {
    path,
    kind: KINDS.find((kind) => kind === words.at(level === 'full' ? -2 : -1)) ?? 'unit',
    level,
    needsOnlyNode: !words.some((word) => NEEDS.includes(word)),
    usesFront: words.includes('front'),
  };
}
