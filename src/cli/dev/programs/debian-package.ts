/**
 * Unpacks programs from Debian packages without installing them: an installed
 * package may start a service, now and after each boot. The package and its
 * missing dependencies are unpacked into their own folder.
 */
import { execFile } from 'node:child_process';
import { existsSync, readdirSync } from 'node:fs';
import { chmod, mkdir, mkdtemp, readdir, rename, rm, symlink, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { aptGet } from './apt.ts';
import { mustRun, oneAtATime, works, type Say } from './provide.ts';

const run = promisify(execFile);

export interface PackageRequest {
  readonly name: string;
  /** Path in the package, without the first slash. */
  readonly program: string;
  /** Path of the script that will start the program. The package is unpacked beside it. */
  readonly target: string;
}

/** Creates `target`. Concurrent callers share one result. Throws an Error with the cause. */
export async function unpackPackage({ name, program, target }: PackageRequest, say: Say): Promise<void> {
  if (!(await works('apt-get', ['--version']))) throw new Error('no apt-get');
  const folder = dirname(target);
  await mkdir(folder, { recursive: true });
  await oneAtATime(`${target}.lock`, `unpacking the package ${name}`, say, async () => {
    if (existsSync(target)) return;
    // A new machine has no package lists, and only root can fetch them.
    if (process.getuid?.() === 0) await aptGet(['update']);
    const packages = await missingPackages(name);
    say(`unpacking the packages ${packages.join(', ')} into ${folder}: nothing is installed`);
    const work = await mkdtemp(join(folder, 'unpack-'));
    try {
      await aptGet(['download', ...packages], work);
      for (const file of await readdir(work)) {
        if (file.endsWith('.deb')) await mustRun('dpkg', ['-x', file, 'root'], work);
      }
      await linkInstalledScripts(join(work, 'root'));
      const root = join(folder, 'root');
      await rm(root, { recursive: true, force: true });
      await rename(join(work, 'root'), root);
      await writeStarter(target, root, program);
    } finally {
      await rm(work, { recursive: true, force: true });
    }
  });
}

/** Returns what `apt-get install` would install: the package and its missing dependencies. */
async function missingPackages(name: string): Promise<string[]> {
  const { stdout } = await run('apt-get', ['install', '--simulate', '-y', '--no-install-recommends', name], {
    env: { ...process.env, LC_ALL: 'C' },
  });
  const packages = [...stdout.matchAll(/^Inst (\S+)/gm)].map((match) => match[1]);
  if (!packages.includes(name)) throw new Error(`apt-get cannot install a package ${name}`);
  return packages;
}

/** Web pages in a package use JavaScript from other packages. Installed packages were not unpacked, so link them. */
async function linkInstalledScripts(root: string): Promise<void> {
  const scripts = join('usr', 'share', 'javascript');
  if (!existsSync(join(root, scripts))) return;
  for (const name of await readdir(join('/', scripts)).catch(() => [])) {
    const own = join(root, scripts, name);
    if (!existsSync(own)) await symlink(join('/', scripts, name), own);
  }
}

/** Returns the folders with the shared libraries that were unpacked under `root`. */
export function libraryFolders(root: string): string[] {
  const parents = [join(root, 'usr', 'lib'), join(root, 'lib')].filter((parent) => existsSync(parent));
  return parents.flatMap((parent) => readdirSync(parent).map((name) => join(parent, name)));
}

/** Writes a script that starts the unpacked program with the unpacked libraries. */
async function writeStarter(target: string, root: string, program: string): Promise<void> {
  const folders = libraryFolders(root);
  const quoted = (path: string): string => `'${path.replaceAll("'", `'\\''`)}'`;
  const lines = [
    '#!/bin/sh',
    `LD_LIBRARY_PATH=${folders.map(quoted).join(':')} exec ${quoted(join(root, program))} "$@"`,
  ];
  await writeFile(target, `${lines.join('\n')}\n`);
  await chmod(target, 0o755);
}
