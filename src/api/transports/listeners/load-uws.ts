/**
 * Loads uWebSockets.js. Its native part is built for certain versions of Node and of the
 * C library. These builds are tried in order:
 *
 *   1. an official release that the user has installed, here or in a project above
 *   2. the package @uwsjs/core
 *
 * On Linux, their binaries ask for glibc 2.38, but work with 2.36 after a small change (`rebind-glibc.ts`).
 */
import { readFileSync } from 'node:fs';
import { createRequire, Module } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type * as UwsModule from 'uWebSockets.js';
import { UnsupportedSystem } from '../../../platform/errors.ts';
import { LIMITS } from '../../../platform/limits.ts';
import { loadPrivateAddon } from './private-addon.ts';
import { libraryNeedingNewerGlibc, rebindToOlderGlibc } from './rebind-glibc.ts';

export type Uws = typeof UwsModule;

export interface UwsBuild {
  readonly uws: Uws;
  /** The package that it came from, as `name@version`. */
  readonly source: string;
  readonly isOfficial: boolean;
  /** Whether a changed copy of its binary was loaded. */
  readonly isRebound: boolean;
  /** Why installed builds with a higher priority did not load. */
  readonly failures: readonly string[];
}

interface Candidate {
  readonly name: string;
  readonly version: string;
  readonly entry: string;
}

/** The part of Yarn's module `pnpapi` that finds a package's folder. */
interface PlugAndPlay {
  resolveToUnqualified(name: string, importer: string): string;
}

const require = createRequire(import.meta.url);
const { platform, arch, versions, version } = process;
const OFFICIAL = 'uWebSockets.js';
const ADVICE =
  'it needs Node 26 with glibc 2.36 (Debian 12, Ubuntu 24.04), ' +
  'and an install with optional dependencies on that version of Node (npm ci)';

/** Explains `isRebound`, for the log and `doctor`. */
export const REBOUND = 'as a private copy that is adapted to a glibc older than 2.38';

/**
 * @param dataFolder takes the changed copy of the binary, if the temporary folder can't
 * @throws UnsupportedSystem when no build loads
 */
export function loadUws(dataFolder = '.'): UwsBuild {
  // Bun reports a version of Node, but can't load modules that are built for Node's JavaScript engine.
  if (versions['bun'] !== undefined)
    throw new UnsupportedSystem(
      `${OFFICIAL} does not load on Bun ${versions['bun']}, where the server is untested; run it with Node`,
    );
  // Read by uWS when it is loaded.
  process.env['UWS_HTTP_MAX_HEADERS_SIZE'] ??= String(LIMITS.headerBytesMax);
  const failures: string[] = [];
  for (const candidate of candidates()) {
    const source = `${candidate.name}@${candidate.version}`;
    try {
      return { ...load(candidate, dataFolder), source, isOfficial: candidate.name === OFFICIAL, failures };
    } catch (error) {
      // The packages put a paragraph of general advice before the cause.
      const [cause] = (error as Error).message.split('\n\n').at(-1)!.split('\n');
      failures.push(`${source}: ${cause}`);
    }
  }
  const system = [platform, arch, ...(platform === 'linux' ? [cLibrary()] : [])].join(', ');
  const causes = failures.join('; ') || 'no build is installed';
  throw new UnsupportedSystem(
    `${OFFICIAL} does not load on Node ${version} (${system}): ${causes}; ${ADVICE}`,
  );
}

function load({ entry }: Candidate, dataFolder: string): Pick<UwsBuild, 'uws' | 'isRebound'> {
  try {
    return { uws: require(entry) as Uws, isRebound: false };
  } catch (error) {
    const binary = libraryNeedingNewerGlibc((error as Error).message);
    if (binary === undefined) throw error;
    // The package finds the copy in the cache, in place of its own binary.
    require.cache[binary] = reboundModule(binary, dataFolder);
    return { uws: require(entry) as Uws, isRebound: true };
  }
}

function reboundModule(binary: string, dataFolder: string): Module {
  try {
    const exports = loadPrivateAddon(rebindToOlderGlibc(readFileSync(binary)), [tmpdir(), dataFolder]);
    return Object.assign(new Module(binary), { filename: binary, loaded: true, exports });
  } catch (cause) {
    throw new Error(`it asks for glibc 2.38, and adapting a copy failed: ${(cause as Error).message}`, {
      cause,
    });
  }
}

function candidates(): Candidate[] {
  // A copy that is installed under the official name as an alias has its own name in its manifest.
  const official = installed(OFFICIAL).filter(({ name }) => name === OFFICIAL);
  return [...official, ...installed('@uwsjs/core').slice(0, 1)];
}

/** Returns the folders in which a package may be, nearest first. */
function foldersOf(name: string): string[] {
  if (versions['pnp'] === undefined)
    return (require.resolve.paths(name) ?? []).map((modules) => join(modules, name));
  // Yarn's Plug'n'Play has no node_modules to search. It keeps each package in a folder of its own.
  try {
    return [(require('pnpapi') as PlugAndPlay).resolveToUnqualified(name, fileURLToPath(import.meta.url))];
  } catch {
    return [];
  }
}

/** Returns the installations of a package, nearest first. `exports` hides their manifests from `require`. */
function installed(folderName: string): Candidate[] {
  return foldersOf(folderName).flatMap((folder) => {
    try {
      const manifest = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8')) as Omit<
        Candidate,
        'entry'
      >;
      return { name: manifest.name, version: manifest.version, entry: folder };
    } catch {
      return [];
    }
  });
}

function cLibrary(): string {
  const { header } = process.report.getReport() as unknown as { header: { glibcVersionRuntime?: string } };
  return header.glibcVersionRuntime === undefined ? 'no glibc' : `glibc ${header.glibcVersionRuntime}`;
}
