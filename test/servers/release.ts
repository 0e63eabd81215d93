/**
 * Provides a released version of Holdfast. Tests run it beside the current
 * one, and create data with it that the current one must open.
 *
 * It is built once from the history of this repository and kept outside the
 * source tree, in `$XDG_CACHE_HOME/holdfast/release-<commit>`, with its own
 * dependencies.
 */
import { execFileSync, spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, rename, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { cacheFolder, command, oneAtATime, sayOnStderr } from '../../src/cli/dev/programs/provide.ts';
import { ROOT } from './holdfast.ts';

/** The released commits, oldest first. */
export const RELEASES = ['97bb1a7', '97d1ec6'];
/** The one that benchmarks compare with. */
export const [RELEASE] = RELEASES;

const ARCHIVE_BYTES_MAX = 256 * 1024 * 1024;

/**
 * Finds the release, or builds it, which takes less than a minute, once. `path`
 * is the folder with its dist/.
 */
export async function provideRelease(release = RELEASE): Promise<{ path: string; version: string }> {
  const path = cacheFolder(`release-${release}`);
  const found = { path, version: release };
  if (existsSync(path)) return found;
  await mkdir(dirname(path), { recursive: true });
  return oneAtATime(`${path}.lock`, `building release ${release}`, sayOnStderr, async () => {
    if (!existsSync(path)) await build(release, path);
    return found;
  });
}

async function build(release: string, path: string): Promise<void> {
  const commit = spawnSync('git', ['cat-file', '-e', `${release}^{commit}`], { cwd: ROOT, encoding: 'utf8' });
  if (commit.status !== 0) {
    const why = commit.error?.message ?? commit.stderr.trim();
    throw new Error(
      `commit ${release} is not in this copy of the repository, which tests of upgrades need. ` +
        `In a shallow clone: git fetch --unshallow (${why})`,
    );
  }
  sayOnStderr(`building release ${release}: less than a minute, once; it is kept in ${path}`);
  const folder = await mkdtemp(`${path}.`);
  try {
    const archive = execFileSync('git', ['archive', release], { cwd: ROOT, maxBuffer: ARCHIVE_BYTES_MAX });
    execFileSync('tar', ['-x', '-C', folder], { input: archive });
    const install = ['ci', '--omit=dev', '--ignore-scripts', '--no-audit', '--no-fund', '--prefer-offline'];
    // Skip the type check, which ran before the release, so that no development dependencies are needed.
    const compiler = join(ROOT, 'node_modules', 'typescript', 'bin', 'tsc');
    const compile = [compiler, '-p', 'tsconfig.build.json', '--noCheck', '--outDir', 'dist'];
    const failed =
      (await command('npm', install, folder)) ?? (await command(process.execPath, compile, folder));
    if (failed !== undefined) throw new Error(`release ${release} could not be built: ${failed}`);
    await rename(folder, path);
  } finally {
    await rm(folder, { recursive: true, force: true });
  }
}
