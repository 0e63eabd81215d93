/** Finds or builds the versions that `compare` runs. */
import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { mustRun } from '../../src/cli/dev/programs/provide.ts';
import { ROOT } from '../../test/servers/holdfast.ts';
import { provideRelease, RELEASES } from '../../test/servers/release.ts';

export interface Version {
  readonly name: string;
  /** The folder with its dist/. */
  readonly program: string;
}

/** Rebuilds dist/ if the sources have changed, so that the last edit is measured. */
export async function thisCheckout(): Promise<Version> {
  await mustRun(process.execPath, ['tools/build.js', '--if-changed'], ROOT);
  return { name: 'this checkout', program: ROOT };
}

/** A built folder is used as it is. A commit is built once, like a release. */
export async function versionOf(name: string): Promise<Version> {
  // npm runs scripts in the root of the package, and passes the user's folder in this variable.
  const folder = resolve(process.env['INIT_CWD'] ?? '.', name);
  if (existsSync(join(folder, 'dist', 'cli', 'main.js'))) return { name, program: folder };
  const args = ['rev-parse', '--verify', '--quiet', '--end-of-options', `${name}^{commit}`];
  const { status, stdout } = spawnSync('git', args, { cwd: ROOT, encoding: 'utf8' });
  if (status === 0) {
    const commit = RELEASES.find((release) => stdout.startsWith(release)) ?? stdout.slice(0, 12);
    return { name, program: (await provideRelease(commit)).path };
  }
  if (existsSync(folder)) throw new Error(`${folder} has no dist/cli/main.js. Run npm ci there first.`);
  throw new Error(
    `"${name}" is neither a folder nor a commit of this repository. In a shallow clone: git fetch --unshallow`,
  );
}
