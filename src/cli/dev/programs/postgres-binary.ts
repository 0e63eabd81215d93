/**
 * Finds PostgreSQL's programs for `holdfast up --full` and the tests. The first of these
 * that works is used; the system's package is only unpacked, not installed
 * (debian-package.ts):
 *
 *   HOLDFAST_POSTGRES_SERVER (a folder with postgres and initdb) ─► PATH ─► /usr/lib/postgresql ─► cache
 *     ─► apt-get download, dpkg -x ─► error
 */
import { execFile } from 'node:child_process';
import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { unpackPackage } from './debian-package.ts';
import { cacheFolder, sayOnStderr, type Say } from './provide.ts';

const run = promisify(execFile);
const INSTALLED = '/usr/lib/postgresql';
/** PostgreSQL doesn't run as root, and other users can't reach root's own cache. */
const CACHE_OF_ROOT = '/var/cache/holdfast/postgresql';

export interface PostgresBinary {
  /** The folder with `postgres` and `initdb`. */
  readonly path: string;
  /** "15.18" */
  readonly version: string;
}

/** Finds PostgreSQL, or unpacks it. Throws an Error that says what was tried. */
export async function providePostgres(say: Say = sayOnStderr): Promise<PostgresBinary> {
  const named = process.env['HOLDFAST_POSTGRES_SERVER'];
  if (named !== undefined && named !== '') {
    const binary = await inspect(named);
    if (binary === undefined)
      throw new Error(
        `HOLDFAST_POSTGRES_SERVER names ${named}, a folder without working postgres and initdb`,
      );
    return binary;
  }
  const cache = process.getuid?.() === 0 ? CACHE_OF_ROOT : cacheFolder('postgresql');
  const places = (process.env['PATH'] ?? '').split(':').filter((folder) => folder !== '');
  const found = (await firstOf([...places, ...versionsIn(INSTALLED)])) ?? (await firstOf(unpackedIn(cache)));
  if (found !== undefined) return found;
  let tried = 'it does not run';
  try {
    // The package of the current version comes with it, as a dependency.
    await unpackPackage({ name: 'postgresql', program: 'usr/bin/psql', target: join(cache, 'psql') }, say);
    const binary = await firstOf(unpackedIn(cache));
    if (binary !== undefined) return binary;
  } catch (error) {
    tried = (error as Error).message;
  }
  throw new Error(
    'cannot find PostgreSQL. Install it, or set HOLDFAST_POSTGRES_SERVER to the folder of its programs. ' +
      `Tried: unpacking the package postgresql: ${tried}`,
  );
}

function unpackedIn(cache: string): string[] {
  return versionsIn(join(cache, 'root', INSTALLED));
}

/** The newest first. */
function versionsIn(folder: string): string[] {
  const versions = existsSync(folder) ? readdirSync(folder) : [];
  return versions.toSorted((a, b) => Number(b) - Number(a)).map((version) => join(folder, version, 'bin'));
}

async function firstOf(folders: readonly string[]): Promise<PostgresBinary | undefined> {
  for (const folder of folders) {
    const binary = existsSync(join(folder, 'initdb')) ? await inspect(folder) : undefined;
    if (binary !== undefined) return binary;
  }
  return undefined;
}

async function inspect(path: string): Promise<PostgresBinary | undefined> {
  try {
    const { stdout } = await run(join(path, 'postgres'), ['--version'], {
      env: postgresEnvironment(path),
      timeout: 10_000,
    });
    const version = /PostgreSQL\) ([\d.]+)/.exec(stdout)?.[1];
    return version === undefined ? undefined : { path, version };
  } catch {
    return undefined;
  }
}

/** An unpacked PostgreSQL finds its libraries beside it. */
export function postgresEnvironment(path: string): NodeJS.ProcessEnv {
  const end = path.indexOf(`${INSTALLED}/`);
  if (end <= 0) return process.env;
  const root = path.slice(0, end);
  const libraries = [join(root, 'usr', 'lib'), join(root, 'lib')].flatMap((folder) =>
    (existsSync(folder) ? readdirSync(folder) : []).map((name) => join(folder, name)),
  );
  return { ...process.env, LD_LIBRARY_PATH: libraries.join(':') };
}
