/**
 * Finds an external program, or installs it into the cache. table.ts lists the programs, and sources.ts the ways
 * to obtain one.
 *
 *   environment variable ─► first source: find, else install ─► next source … ─► error with all causes
 *
 * If the variable is set, it is the only place that is tried: a wrong value is an error.
 */
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdir } from 'node:fs/promises';
import { dirname } from 'node:path';
import { promisify } from 'node:util';
import { oneAtATime, printToStderr, type Say } from './provide.ts';

export interface Binary {
  /** A file, a name in PATH, or a folder if the program has `folderWith`. */
  readonly path: string;
  /** For example "3.6.16". */
  readonly version: string;
}

/** Returns the version at `path`, or '' if it is unknown. Returns undefined or throws if the program does not work. */
export type Probe = (path: string) => Promise<string | undefined>;

export interface Program {
  /** The name in messages. */
  readonly title: string;
  /** The environment variable in which users can name their own copy. */
  readonly variable?: string;
  /** Without a probe, any path that exists is accepted. */
  readonly probe?: Probe;
  /** MAJOR.MINOR. Older versions are rejected, whatever their source. */
  readonly minVersion?: string;
  /** Set if the program is a folder: what the folder must contain, for messages. */
  readonly folderWith?: string;
  /** Throws if something is missing that the program needs at run time. */
  readonly requires?: () => Promise<void>;
  /** In order of preference. */
  readonly sources: readonly Source[];
}

export interface Source {
  /** Where the program is if this source has provided it. */
  readonly paths: () => readonly string[];
  /** MAJOR.MINOR. Older versions at these paths are skipped. */
  readonly minVersion?: string;
  /** The version that this source installs, for programs that don't report theirs. */
  readonly version?: string;
  readonly installer?: Installer;
}

export interface Installer {
  /** For messages, such as "building it with Go". */
  readonly action: string;
  /** Returns a lock file that keeps several processes from installing at the same time. */
  readonly lock?: () => string;
  readonly run: (say: Say) => Promise<void>;
}

const PROBE_MS = 30_000;

/** @throws Error: no source has the program; the message says why each installation failed */
export async function provide(program: Program, say: Say = printToStderr): Promise<Binary> {
  const { title, variable, folderWith, minVersion, sources } = program;
  await program.requires?.();
  const named = variable === undefined ? undefined : process.env[variable];
  if (named) {
    const binary = await find(program, { paths: () => [named] });
    if (binary !== undefined) return binary;
    const wanted = folderWith ? `folder with ${folderWith}` : `working ${atLeast(title, minVersion)}`;
    throw new Error(`${variable} names ${named}, which is not a ${wanted}`);
  }
  const failures: string[] = [];
  for (const source of sources) {
    const { installer } = source;
    const found = await find(program, source);
    if (found !== undefined) return found;
    if (installer === undefined) continue;
    try {
      return await install(program, source, installer, say);
    } catch (error) {
      const { message } = error as Error;
      failures.push(`${installer.action}: ${message}`);
      if (source !== sources.at(-1)) say(`${title}: ${installer.action} failed: ${message}`);
    }
  }
  throw new Error(notFoundMessage(program, failures));
}

/** Returns a probe that runs the program. The first group of `pattern` is the version in its output. */
export function printsVersion(pattern: RegExp, args: readonly string[] = ['--version']): Probe {
  return async (path) => {
    const { stdout, stderr } = await promisify(execFile)(path, args, { timeout: PROBE_MS });
    const match = pattern.exec(`${stdout}${stderr}`);
    return match === null ? undefined : (match[1] ?? '');
  };
}

const exists: Probe = async (path) => (existsSync(path) ? '' : undefined);

async function find({ probe = exists, minVersion }: Program, source: Source): Promise<Binary | undefined> {
  for (const path of source.paths()) {
    const version = await probe(path).catch(() => undefined);
    if (version === undefined || isOlder(version, minVersion) || isOlder(version, source.minVersion))
      continue;
    return { path, version: version || (source.version ?? '(unknown version)') };
  }
  return undefined;
}

async function install(program: Program, source: Source, installer: Installer, say: Say): Promise<Binary> {
  const run = async (): Promise<Binary> => {
    await installer.run(say);
    const binary = await find(program, source);
    if (binary !== undefined) return binary;
    throw new Error(`the result is not a working ${atLeast(program.title, program.minVersion)}`);
  };
  const lock = installer.lock?.();
  if (lock === undefined) return run();
  await mkdir(dirname(lock), { recursive: true });
  // The previous holder of the lock may have installed the program.
  return oneAtATime(
    lock,
    `installing ${program.title}`,
    say,
    async () => (await find(program, source)) ?? run(),
  );
}

function isOlder(version: string, minimum: string | undefined): boolean {
  return minimum !== undefined && version.localeCompare(minimum, 'en', { numeric: true }) < 0;
}

function atLeast(title: string, minimum: string | undefined): string {
  return minimum === undefined ? title : `${title} ${minimum} or newer`;
}

function notFoundMessage(program: Program, failures: readonly string[]): string {
  const { title, variable, folderWith, sources, minVersion = sources[0].minVersion } = program;
  const value = folderWith ? `a folder with ${folderWith}` : 'the path of one';
  const advice = variable ? ` Install ${atLeast(title, minVersion)}, or set ${variable} to ${value}.` : '';
  return `cannot find ${title}.${advice}${failures.length > 0 ? ` Tried: ${failures.join('; ')}` : ''}`;
}
