/**
 * Finds a redis-server for `holdfast up --redis` and the tests. The first of these that
 * works is used; the system's package is only unpacked, not installed
 * (debian-package.ts):
 *
 *   HOLDFAST_REDIS_SERVER ─► PATH ─► cache ─► apt-get download, dpkg -x ─► error
 *
 * The cache is outside the source tree: `$XDG_CACHE_HOME/holdfast/redis/`.
 */
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { unpackPackage } from './debian-package.ts';
import { cacheFolder, sayOnStderr, type Say } from './provide.ts';

const run = promisify(execFile);

export interface RedisBinary {
  readonly path: string;
  /** "7.0.15" */
  readonly version: string;
}

/** Finds a redis-server, or unpacks one. Throws an Error that says what was tried. */
export async function provideRedis(say: Say = sayOnStderr): Promise<RedisBinary> {
  const named = process.env['HOLDFAST_REDIS_SERVER'];
  if (named !== undefined && named !== '') {
    const binary = await inspect(named);
    if (binary === undefined)
      throw new Error(`HOLDFAST_REDIS_SERVER names ${named}, which is not a working redis-server`);
    return binary;
  }
  const target = join(cacheFolder('redis'), 'redis-server');
  const found = (await inspect('redis-server')) ?? (existsSync(target) ? await inspect(target) : undefined);
  if (found !== undefined) return found;
  let tried = 'it does not run';
  try {
    await unpackPackage({ name: 'redis-server', program: 'usr/bin/redis-server', target }, say);
    const binary = await inspect(target);
    if (binary !== undefined) return binary;
  } catch (error) {
    tried = (error as Error).message;
  }
  throw new Error(
    'cannot find a redis-server. Install Redis, or set HOLDFAST_REDIS_SERVER to the path of its server. ' +
      `Tried: unpacking the package redis-server: ${tried}`,
  );
}

/** Returns undefined if the program does not run. */
async function inspect(path: string): Promise<RedisBinary | undefined> {
  try {
    const { stdout } = await run(path, ['--version'], { timeout: 10_000 });
    const version = /(?:Redis|Valkey) server v=([\d.]+)/.exec(stdout)?.[1];
    return version === undefined ? undefined : { path, version };
  } catch {
    return undefined;
  }
}
