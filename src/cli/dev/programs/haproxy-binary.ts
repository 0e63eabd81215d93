/**
 * Finds an HAProxy for `holdfast up --processes N` and its tests. The first of
 * these that works is used; the system's package is only unpacked, not installed
 * (debian-package.ts):
 *
 *   HOLDFAST_HAPROXY ─► PATH, sbin (≥ 2.4) ─► cache ─► apt-get download, dpkg -x ─► error
 *
 * The cache is outside the source tree: `$XDG_CACHE_HOME/holdfast/haproxy/`.
 */
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { unpackPackage } from './debian-package.ts';
import { cacheFolder, sayOnStderr, type Say } from './provide.ts';

const run = promisify(execFile);

/**
 * The oldest version that the configuration works with. Retries by status came
 * with 2.0, the syntax of its health checks with 2.2.
 */
const VERSION_MIN = [2, 4] as const;

export interface HaproxyBinary {
  readonly path: string;
  /** "2.6.12" */
  readonly version: string;
}

/** Distributions install it in sbin, which is not in most users' PATH. */
const PLACES = ['haproxy', '/usr/sbin/haproxy', '/usr/local/sbin/haproxy'];

/**
 * Finds an HAProxy, or unpacks one. Throws an Error that lists what was tried.
 *
 * @param places where to look for an installed one; a name without `/` is
 * searched in PATH
 */
export async function provideHaproxy(
  say: Say = sayOnStderr,
  places: readonly string[] = PLACES,
): Promise<HaproxyBinary> {
  const named = process.env['HOLDFAST_HAPROXY'];
  if (named !== undefined && named !== '') {
    const binary = await inspect(named);
    if (binary === undefined)
      throw new Error(
        `HOLDFAST_HAPROXY names ${named}, which is not a working HAProxy ${VERSION_MIN.join('.')} or newer`,
      );
    return binary;
  }
  const installed = await findInstalled(places);
  if (installed !== undefined) return installed;
  const cached = join(cacheFolder('haproxy'), 'haproxy');
  const before = existsSync(cached) ? await inspect(cached) : undefined;
  if (before !== undefined) return before;
  const what = 'unpacking the package haproxy';
  const tried: string[] = [];
  try {
    await unpackPackage({ name: 'haproxy', program: 'usr/sbin/haproxy', target: cached }, say);
    const binary = await inspect(cached);
    if (binary !== undefined) return binary;
    tried.push(`${what}: it has no working HAProxy ${VERSION_MIN.join('.')} or newer`);
  } catch (error) {
    tried.push(`${what}: ${(error as Error).message}`);
  }
  throw new Error(
    `cannot find an HAProxy. Install HAProxy ${VERSION_MIN.join('.')} or newer, or set HOLDFAST_HAPROXY to the path of one. ` +
      `Tried: ${tried.join('; ')}`,
  );
}

async function findInstalled(places: readonly string[]): Promise<HaproxyBinary | undefined> {
  for (const path of places) {
    const binary = await inspect(path);
    if (binary !== undefined) return binary;
  }
  return undefined;
}

/** Returns undefined if the program does not run or is too old. */
async function inspect(path: string): Promise<HaproxyBinary | undefined> {
  try {
    const { stdout } = await run(path, ['-v'], { timeout: 10_000 });
    const match = /HA-?Proxy version ((\d+)\.(\d+)[\w.]*)/.exec(stdout);
    if (match === null) return undefined;
    const [major, minor] = [Number(match[2]), Number(match[3])];
    const isNewEnough = major > VERSION_MIN[0] || (major === VERSION_MIN[0] && minor >= VERSION_MIN[1]);
    return isNewEnough ? { path, version: match[1] } : undefined;
  } catch {
    return undefined;
  }
}
