/**
 * Provides a released version of Holdfast. Tests run it beside the current
 * one, and create data with it that the current one must open.
 *
 * It is built once from the history of this repository, with its own build
 * script and dependencies, as its users build it. It is kept outside the source
 * tree, in `$XDG_CACHE_HOME/holdfast/build-<commit>`.
 */
import { execFile, execFileSync, spawnSync } from 'node:child_process';
import { renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { cacheFolder, mustRun, type Say } from '../../src/cli/dev/programs/provide.ts';
import { provide, type Binary } from '../../src/cli/dev/programs/provisioner.ts';
import { cached } from '../../src/cli/dev/programs/sources.ts';
import { ROOT } from './holdfast.ts';

/** 0.15.0, the only release that tests build. test/e2e/releases/stored has what earlier ones stored. */
export const LATEST_RELEASE = '9cfd4211';

const ARCHIVE_BYTES_MAX = 256 * 1024 * 1024;

/** Finds the release or other commit, or builds it. `path` is the folder with its dist/. */
export function provideRelease(release: string): Promise<Binary> {
  const source = cached(`build-${release}`, 'building it', (work, say) => build(release, work, say));
  return provide({ title: `release ${release}`, sources: [{ ...source, version: release }] });
}

/** Runs the command line of the release in `program`. Returns its output, and rejects if it fails. */
export async function holdfastOf(
  program: string,
  args: readonly string[],
  cwd: string,
  settings: Readonly<Record<string, string>> = {},
): Promise<string> {
  const options = { cwd, env: { ...process.env, ...settings } };
  return (await promisify(execFile)(process.execPath, [join(program, 'dist/cli/main.js'), ...args], options))
    .stdout;
}

async function build(release: string, folder: string, say: Say): Promise<string> {
  const commit = spawnSync('git', ['cat-file', '-e', `${release}^{commit}`], { cwd: ROOT, encoding: 'utf8' });
  if (commit.status !== 0) {
    const why = commit.error?.message ?? commit.stderr.trim();
    throw new Error(
      `commit ${release} is not in this copy of the repository, which tests of upgrades need. ` +
        `In a shallow clone: git fetch --unshallow (${why})`,
    );
  }
  say(`building ${release}, once (about a minute); it is kept in ${cacheFolder(`build-${release}`)}`);
  const archive = execFileSync('git', ['archive', release], { cwd: ROOT, maxBuffer: ARCHIVE_BYTES_MAX });
  execFileSync('tar', ['-x', '-C', folder], { input: archive });
  const npmFlags = ['--ignore-scripts', '--no-audit', '--no-fund', '--prefer-offline', '--loglevel=error'];
  await mustRun('npm', ['ci', '--include=dev', ...npmFlags], folder);
  // The type check does not change the output. Older build scripts have no flag that skips it.
  const settings = join(folder, 'tsconfig.build.json');
  renameSync(settings, join(folder, 'tsconfig.checked.json'));
  const unchecked = { extends: './tsconfig.checked.json', compilerOptions: { noCheck: true } };
  writeFileSync(settings, JSON.stringify(unchecked));
  await mustRun(process.execPath, ['tools/build.js'], folder);
  await mustRun('npm', ['prune', '--omit=dev', ...npmFlags], folder);
  return folder;
}
