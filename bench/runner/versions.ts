/** Finds or builds the versions that `compare` runs, and those that other scenarios take as `--program`. */
import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { Option } from 'commander';
import { mustRun } from '../../src/cli/dev/programs/provide.ts';
import { ROOT } from '../../harness/servers/holdfast.ts';
import { LATEST_RELEASE, provideRelease } from '../../harness/servers/release.ts';

/** The name of this checkout. */
export const THIS = 'this';

export interface Version {
  readonly name: string;
  /** The folder with its dist/. */
  readonly program: string;
}

export function programOption(): Option {
  return new Option('--program <version>', 'measure this commit or built folder').default(THIS);
}

/** For scenarios whose variants take turns. */
export function programsOption(): Option {
  const about = `commits or built folders to measure in turns; "${THIS}" is this checkout`;
  return new Option('--program <version,…>', about).default(THIS);
}

/** Rebuilds dist/ if the sources have changed, so that the last edit is measured. */
export async function thisCheckout(): Promise<Version> {
  await mustRun(process.execPath, ['tools/build.js', '--if-changed'], ROOT);
  return { name: 'this checkout', program: ROOT };
}

/** A built folder is used as it is. A commit is built once, like a release. */
export async function versionOf(name: string): Promise<Version> {
  if (name === THIS) return { name, program: ROOT };
  // npm runs scripts in the root of the package, and passes the user's folder in this variable.
  const folder = resolve(process.env['INIT_CWD'] ?? '.', name);
  if (existsSync(join(folder, 'dist', 'cli', 'main.js'))) return { name, program: folder };
  const args = ['rev-parse', '--verify', '--quiet', '--end-of-options', `${name}^{commit}`];
  const { status, stdout } = spawnSync('git', args, { cwd: ROOT, encoding: 'utf8' });
  if (status === 0) {
    const commit = stdout.startsWith(LATEST_RELEASE) ? LATEST_RELEASE : stdout.slice(0, 12);
    return { name, program: (await provideRelease(commit)).path };
  }
  if (existsSync(folder)) throw new Error(`${folder} has no dist/cli/main.js. Run npm ci there first.`);
  throw new Error(
    `"${name}" is neither a folder nor a commit of this repository. In a shallow clone: git fetch --unshallow`,
  );
}

/** Each name with each version of `--program`, with a label such as "off" or "off@../other". */
export async function variantsOf<N extends string>(
  names: readonly N[],
  programs: string,
): Promise<{ label: string; name: N; program: string }[]> {
  const versions: Version[] = [];
  for (const name of programs.split(',')) versions.push(await versionOf(name));
  return names.flatMap((name) =>
    versions.map(({ name: version, program }) => ({
      label: version === THIS ? name : `${name}@${version}`,
      name,
      program,
    })),
  );
}
