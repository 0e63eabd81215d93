/** Finds and runs the tests that a mutation names, in any of the four languages. */
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { execPath } from 'node:process';
import { ROOT } from '../../../harness/servers/holdfast.ts';
import { MAVEN_FLAGS, provideJdk } from '../../../harness/servers/programs/java.ts';
import { provideGo, provideVirtualEnvironment } from '../../../harness/servers/programs/languages.ts';
import { KINDS } from '../../../tools/ci/file-name.ts';
import { listTestFiles, VITEST } from '../../../tools/ci/test-files.ts';
import type { ByTests } from './mutation.ts';

/** Ends tests that a mutation has made endless. A slow and busy machine must not reach it. */
const TESTS_MS = 400_000;

/** What changes in a file's name when it moves to another stage or level. */
const STAGE_WORDS = new RegExp(`(\\.(${[...KINDS, 'front', 'full', 'release'].join('|')}))*\\.test\\.ts$`);
const TEST_FILES = listTestFiles();

/** Returns the files with this name that `npm run ci:full` runs. */
export function filesOf({ tests }: ByTests): string[] {
  if (tests.startsWith('clients/')) return existsSync(join(ROOT, tests)) ? [tests] : [];
  const stem = tests.replace(STAGE_WORDS, '');
  return TEST_FILES.filter(
    ({ path, level }) => ['ci', 'full'].includes(level) && path.replace(STAGE_WORDS, '') === stem,
  ).map(({ path }) => path);
}

interface Runner {
  readonly command: readonly string[];
  /** Relative to the tree. */
  readonly folder?: string;
  readonly env?: NodeJS.ProcessEnv;
  /** Matches the output for each test that has failed, and captures its name. */
  readonly failed: RegExp;
  /** Matches the output if a test has run and passed. */
  readonly passed: RegExp;
}

async function runnerOf(named: ByTests): Promise<Runner> {
  const { tests, title } = named;
  if (tests.endsWith('.py')) {
    const python = (await provideVirtualEnvironment()).path;
    const selected = `tests/${basename(tests)}${title ? `::${title}` : ''}`;
    return {
      command: [python, '-B', '-m', 'pytest', '--quiet', '--exitfirst', selected],
      folder: 'clients/python',
      failed: /^FAILED \S+::(\w+)/gm,
      passed: /\d+ passed/,
    };
  }
  if (tests.endsWith('.go')) {
    return {
      command: [(await provideGo()).path, 'test', '-v', '-failfast', '-run', `^${title ?? 'Test'}`],
      folder: dirname(tests),
      // No example runs, so the tests need no server.
      env: { GOWORK: 'off', HOLDFAST_URL: 'unused' },
      failed: /^--- FAIL: (\w+)/gm,
      passed: /^--- PASS/m,
    };
  }
  if (tests.endsWith('.java')) {
    await provideJdk();
    const selected = `-Dtest=${basename(tests, '.java')}#${title ?? '*'}`;
    return {
      command: ['mvn', ...MAVEN_FLAGS, '-pl', tests.split('/')[2], selected, 'test'],
      failed: /(\S+) -- Time elapsed.*<<< (?:FAILURE|ERROR)!$/gm,
      passed: /Tests run: [1-9]/,
    };
  }
  return vitestRunner(filesOf(named), title);
}

function vitestRunner(files: readonly string[], title: string | undefined): Runner {
  const selection = title === undefined ? [] : ['-t', RegExp.escape(title)];
  return {
    command: [execPath, VITEST, 'run', '--bail', '1', '--reporter', 'tap-flat', ...selection, ...files],
    // The workshop provides dist/.
    env: { HOLDFAST_TESTS_DIST_READY: 'true' },
    failed: /^not ok \d+ - \S+ > (.*?)(?: # time.*)?$/gm,
    passed: /^ok \d+ - (?!.* # SKIP)/m,
  };
}

/**
 * Returns the name of each test that has failed.
 * @throws Error if no test has run, for example because the sources don't compile
 */
export async function failuresOf(named: ByTests, tree: string): Promise<string[]> {
  const { command, folder = '', env, failed, passed } = await runnerOf(named);
  const options = {
    cwd: join(tree, folder),
    // With another seed, a property test could miss its mutation by chance.
    env: { ...process.env, HOLDFAST_TEST_SEED: undefined, NO_COLOR: '1', ...env },
    timeout: TESTS_MS,
    maxBuffer: 256 * 1024 * 1024,
  };
  const [error, output] = await new Promise<[Error | null, string]>((resolve) => {
    execFile(command[0], command.slice(1), options, (error, out, errors) => resolve([error, out + errors]));
  });
  const failures = [...output.matchAll(failed)].map(([, name]) => name);
  if (failures.length > 0 || (error === null && passed.test(output))) return failures;
  throw new Error(`no test of ${named.tests} has passed or failed:\n${output.slice(-4_000)}`, {
    cause: error,
  });
}
