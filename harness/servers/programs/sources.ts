/** The ways to obtain a program that only tests need. The others are in cli/dev/programs/sources.ts. */
import { existsSync } from 'node:fs';
import { mkdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { cacheFolder, mustRun, type Say } from '../../../src/cli/dev/programs/provide.ts';
import type { Source } from '../../../src/cli/dev/programs/provisioner.ts';
import { goBuild, requireTool } from '../../../src/cli/dev/programs/sources.ts';
import { pinned } from './pinned.ts';

/**
 * A folder in the cache that can't be renamed, because its files contain its path. A marker records that the
 * installation is complete.
 *
 * @param program its path in the folder
 */
export function cachedInPlace(
  name: string,
  program: string,
  action: string,
  make: (folder: string, say: Say) => Promise<void>,
): Source {
  const marker = (): string => join(cacheFolder(name), 'installed');
  const run = async (say: Say): Promise<void> => {
    await rm(cacheFolder(name), { recursive: true, force: true });
    await make(cacheFolder(name), say);
    await mkdir(marker());
  };
  return {
    paths: () => (existsSync(marker()) ? [join(cacheFolder(name), program)] : []),
    installer: { action, lock: () => `${cacheFolder(name)}.lock`, run },
  };
}

/** @param folder that of its main package in the module */
export function goTool(name: string, module: string, folder = ''): Source {
  return goBuild(name, pinned('go.mod', module), module + folder);
}

/** A package of conda-forge with its dependencies, installed by micromamba. `program` is a file in its `bin/`. */
export function condaForge(name: string, program = name): Source {
  const version = pinned('environment.yml', name);
  const action = `installing the conda-forge package ${name}`;
  const source = cachedInPlace(`${name}-${version}`, join('bin', program), action, async (folder, say) => {
    say(`installing ${name} ${version} from conda-forge, once; it is kept in ${folder}`);
    await condaInstall(folder, `${name}==${version}`);
  });
  return { ...source, version };
}

/** Installs packages of conda-forge, each given as `name==version`, into a new folder. */
export async function condaInstall(folder: string, ...packages: string[]): Promise<void> {
  await requireTool('micromamba', '--version');
  const channel = ['--override-channels', '--channel', 'conda-forge'];
  await mustRun('micromamba', ['create', '--yes', '--quiet', '--prefix', folder, ...channel, ...packages]);
}
