/** Which files come from this checkout, and which of the previous release's tests are about public behaviour. */
import { basename } from 'node:path';
import type { IntendedFailure } from './intended-failures.ts';

/**
 * Git pathspecs of the product. The rest is the release's: its tests and harness, the guides whose examples they
 * run, and the Maven builds, whose version its Java driver names.
 */
export const PRODUCT = [
  'src',
  'loadtest',
  'deploy',
  'tools',
  'package.json',
  'package-lock.json',
  'shards.yaml',
  'tsconfig.json',
  'tsconfig.build.json',
  'clients/python/src',
  'clients/python/pyproject.toml',
  'clients/go',
  ':!clients/go/*_test.go',
  'clients/java/*/src/main/*',
];

/** Parts of the paths of vitest's files. Each row is one run, because leases must not share cores with compilers. */
export const PUBLIC_TESTS: readonly { readonly workers: number; readonly paths: readonly string[] }[] = [
  {
    workers: 2,
    paths: [
      'test/e2e/api.test',
      'test/e2e/api.etcd',
      'test/e2e/process.test',
      'test/e2e/access/',
      'test/e2e/cached-reads',
      'test/cli/main.test',
      'test/cli/keys.long',
      'test/cli/client/with-server',
      'test/cli/client/examples',
      'test/cli/client/wait.',
      'test/cli/maintenance/backup.long',
      'test/cli/maintenance/restore.long',
      'test/client/live/one-server',
      'test/client/live/keys',
      'test/client/live/copies',
      'test/client/fake-service',
      'test/client/fence/http',
      'test/client/redlock/',
      'test/client/complaints',
      'test/client/contention/all-or-none',
      'test/client/faults',
      'test/client/mistakes',
      'test/client/trouble',
      'test/client/user-code',
    ],
  },
  {
    workers: 1,
    paths: [
      'test/client/package.test',
      'test/clients/conformance',
      'test/clients/packages',
      'test/clients/java',
      'test/clients/recipes',
    ],
  },
];

/** Those files also run pytest, go test and JUnit. These of their files test private classes and functions. */
export const PRIVATE_TESTS = [
  /^clients\/python\/tests\/test_(choice|contention|failures|idle|layout|leaving|load|upkeep|watch|wraparound)\.py$/,
  /^clients\/go\/(choice|contention|flow|leaving|outbox|schedule|watch|wraparound)_test\.go$/,
  /^clients\/java\/.*\/(internal\/\w+|spring\/LockKeys)Test\.java$/,
  /^clients\/java\/.*\/(Choice|FlowControl|Leaving|Outbox|Schedule|Timetable|Watch|Wraparound)Test\.java$/,
];

/** A size budget belongs to one version. No program relies on it. */
const BUDGET_TITLE = 'it is small in a browser';

/** Returns the settings with which each test runner leaves these tests out. */
export function exclusionsOf(failures: readonly IntendedFailure[]): {
  titles: string;
  env: Record<string, string>;
} {
  const of = (extension: string) => failures.filter(({ file }) => file.endsWith(extension));
  const titles = [BUDGET_TITLE, ...of('.ts').map(({ test }) => test)].map(
    (test) => `(?!.*${test.replace(/[$()*+.?[\\\]^{|}]/g, '\\$&')})`,
  );
  const python = of('.py').map(({ file, test }) => `--deselect "tests/${basename(file)}::${test}"`);
  const go = of('.go').map(({ test }) => `^${test}$`);
  const java = of('.java').map(({ file, test }) => `!${basename(file, '.java')}#${test}`);
  return {
    titles: `^${titles.join('')}`,
    env: {
      PYTEST_ADDOPTS: python.join(' '),
      ...(go.length > 0 && { GOFLAGS: `-skip=${go.join('|')}` }),
      MAVEN_OPTS: `-Dtest=${['*Test', ...java].join()} -Dsurefire.failIfNoSpecifiedTests=false`,
    },
  };
}
