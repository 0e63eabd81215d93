/**
 * Runs the previous release's tests of public behaviour, unchanged, in a checkout of that release whose product
 * is replaced by this one's.
 *
 *   npm run test:previous-release [-- [PART_OF_A_PATH...] [--vitest-flag=value...]]
 */
import { execFileSync, spawnSync } from 'node:child_process';
import { cpSync, existsSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { ROOT, temporaryFolder } from '../../../harness/servers/holdfast.ts';
import { LATEST_RELEASE } from '../../../harness/servers/release.ts';
import { VITEST } from '../test-files.ts';
import { INTENDED_FAILURES } from './intended-failures.ts';
import { exclusionsOf, PRIVATE_TESTS, PRODUCT, PUBLIC_TESTS } from './selection.ts';

const failures = INTENDED_FAILURES[LATEST_RELEASE] ?? [];
const flags = process.argv.slice(2).filter((arg) => arg.startsWith('-'));
const wanted = process.argv.slice(2).filter((arg) => !arg.startsWith('-'));
const isWanted = (path: string): boolean => wanted.length === 0 || wanted.some((part) => path.includes(part));

const folder = await temporaryFolder();
try {
  checkOut(folder.path);
  announceFailures(folder.path);
  const runs = PUBLIC_TESTS.map(({ workers, paths }) => ({ workers, files: testFiles(folder.path, paths) }));
  const results = runs.flatMap(({ workers, files }) =>
    files.length > 0 ? runTests(folder.path, workers, files) : [],
  );
  if (results.length === 0) throw new Error(`no test of public behaviour matches ${wanted.join(' or ')}`);
  process.exitCode = results.every(Boolean) ? 0 : 1;
} finally {
  await folder.remove();
}

function git(cwd: string, ...args: string[]): string {
  return execFileSync('git', args, { cwd, encoding: 'utf8' });
}

/** Includes uncommitted changes. */
function filesOf(root: string, pathspecs: readonly string[]): string[] {
  const listed = git(
    root,
    'ls-files',
    '-z',
    '--cached',
    '--others',
    '--exclude-standard',
    '--',
    ...pathspecs,
  );
  return listed.split('\0').filter((path) => path !== '' && existsSync(join(root, path)));
}

function checkOut(tree: string): void {
  // The release's harness builds its own predecessors from the history.
  git(ROOT, 'clone', '--quiet', '--shared', '--no-checkout', '.', tree);
  git(tree, 'switch', '--quiet', '--detach', LATEST_RELEASE);
  const privateTests = filesOf(tree, ['clients']).filter((path) =>
    PRIVATE_TESTS.some((one) => one.test(path)),
  );
  for (const path of [...filesOf(tree, PRODUCT), ...privateTests]) rmSync(join(tree, path));
  for (const path of [...filesOf(ROOT, PRODUCT), 'dist', 'build/dist.sha256'])
    cpSync(join(ROOT, path), join(tree, path), { recursive: true });
  symlinkSync(join(ROOT, 'node_modules'), join(tree, 'node_modules'));
  if (LATEST_RELEASE === 'd107e604') keepTwoShards(tree);
}

/** The tests of 0.10.0 expect its two embedded shards, so its harness must prepare data folders like its own. */
function keepTwoShards(tree: string): void {
  const path = join(tree, 'harness/servers/holdfast.ts');
  const anchor = '  if (options.etcd !== undefined) {';
  const addition = `  if (options.etcd === undefined && !existsSync(join(options.folder, 'data/s0')))
    (await import('node:fs')).mkdirSync(join(options.folder, 'data/s1'), { recursive: true });\n`;
  writeFileSync(path, readFileSync(path, 'utf8').replace(anchor, addition + anchor));
}

function announceFailures(tree: string): void {
  for (const { file, test, corrects, reason } of failures) {
    if (!readFileSync(join(tree, file), 'utf8').includes(test))
      throw new Error(`the intended failure "${test}" is not in ${file} of ${LATEST_RELEASE}`);
    console.log(`Leaving out "${test}", which expects ${corrects}. ${reason}`);
  }
}

function testFiles(tree: string, paths: readonly string[]): string[] {
  const all = filesOf(tree, ['test/*.test.ts']);
  return paths.flatMap((part) => {
    const files = all.filter((file) => file.includes(part));
    if (files.length === 0) throw new Error(`${LATEST_RELEASE} has no test file that matches ${part}`);
    return files.filter(isWanted);
  });
}

/** Returns whether they passed. */
function runTests(tree: string, workers: number, files: readonly string[]): boolean {
  const { titles, env: additions } = exclusionsOf(failures);
  const env = { ...process.env };
  for (const [name, value] of Object.entries(additions)) env[name] = `${env[name] ?? ''} ${value}`;
  const options = [
    '--project=!node-front',
    `--maxWorkers=${workers}`,
    `--testNamePattern=${titles}`,
    ...flags,
  ];
  const args = [VITEST, 'run', ...options, ...files];
  return spawnSync(process.execPath, args, { cwd: tree, env, stdio: 'inherit' }).status === 0;
}
