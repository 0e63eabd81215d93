/**
 * Finds or makes an etcd for `npm run up` and for the tests. The first of these
 * that works is used; the system's package is only unpacked, not installed
 * (debian-package.ts):
 *
 *   HOLDFAST_ETCD ─► PATH (≥ 3.5) ─► cache ─► build with Go ─► PATH (3.4) ─► apt-get download ─► error
 *
 * The cache is outside the source tree:
 * `$XDG_CACHE_HOME/holdfast/etcd-<version>/etcd`.
 */
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, rename, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { unpackPackage } from './debian-package.ts';
import { cacheFolder, oneAtATime, sayOnStderr, works, type Say } from './provide.ts';

const run = promisify(execFile);

/**
 * The version to build. Newer ones are no faster here (measured with 3.7.3);
 * older ones are slower and lose leases.
 */
const ETCD_VERSION = '3.6.16';

const MAIN_GO = `package main

import (
	"os"

	"go.etcd.io/etcd/server/v3/etcdmain"
)

func main() { etcdmain.Main(os.Args) }
`;

export interface EtcdBinary {
  readonly path: string;
  /** "3.6.16" */
  readonly version: string;
}

/**
 * Finds an etcd, or makes one, which takes about a minute, once. Throws an Error
 * that lists what was tried.
 */
export async function provideEtcd(say: Say = sayOnStderr): Promise<EtcdBinary> {
  const named = process.env['HOLDFAST_ETCD'];
  if (named !== undefined && named !== '') {
    const binary = await inspect(named);
    if (binary === undefined) throw new Error(`HOLDFAST_ETCD names ${named}, which is not a working etcd`);
    return binary;
  }
  const installed = await inspect('etcd');
  if (installed !== undefined && minorOf(installed) >= 5) return installed;
  const cached = join(cache(), 'etcd');
  const before = existsSync(cached) ? await inspect(cached) : undefined;
  if (before !== undefined) return before;
  const tried: string[] = [];
  if (await works('go', ['version'])) {
    try {
      return await buildOnce(cached, say);
    } catch (error) {
      tried.push(`building it with Go: ${(error as Error).message}`);
      say(`etcd could not be built: ${(error as Error).message}`);
    }
  } else tried.push('building it with Go: go is not in PATH');
  if (installed !== undefined) return installed;
  return unpackEtcd(tried, say);
}

function cache(): string {
  return cacheFolder(`etcd-${ETCD_VERSION}`);
}

async function inspect(path: string): Promise<EtcdBinary | undefined> {
  try {
    const { stdout } = await run(path, ['--version'], { timeout: 10_000 });
    const match = /etcd Version: (\d+\.\d+\.\d+)/.exec(stdout);
    return match === null ? undefined : { path, version: match[1] };
  } catch {
    return undefined;
  }
}

function minorOf(binary: EtcdBinary): number {
  const [major, minor] = binary.version.split('.').map(Number);
  return major > 3 ? Infinity : minor;
}

/** Builds etcd. Concurrent processes wait for the one that builds and use its result. */
async function buildOnce(target: string, say: Say): Promise<EtcdBinary> {
  await mkdir(cache(), { recursive: true });
  return oneAtATime(`${target}.lock`, 'building etcd', say, async () => {
    const ready = existsSync(target) ? await inspect(target) : undefined;
    if (ready !== undefined) return ready;
    await build(target, say);
    const built = await inspect(target);
    if (built === undefined) throw new Error('the etcd that was built does not run');
    return built;
  });
}

async function build(target: string, say: Say): Promise<void> {
  say(`building etcd ${ETCD_VERSION} with Go: about a minute, once; it is kept in ${cache()}`);
  const folder = await mkdtemp(join(tmpdir(), 'holdfast-etcd-'));
  try {
    await writeFile(join(folder, 'main.go'), MAIN_GO);
    await go(folder, ['mod', 'init', 'holdfast.local/etcd']);
    await go(folder, ['get', `go.etcd.io/etcd/server/v3@v${ETCD_VERSION}`]);
    await go(folder, ['mod', 'tidy']);
    const made = `${target}.${process.pid}`;
    await go(folder, ['build', '-trimpath', '-ldflags=-s -w', '-o', made, '.']);
    await rename(made, target);
    say(`etcd ${ETCD_VERSION} is built`);
  } finally {
    await rm(folder, { recursive: true, force: true });
  }
}

async function go(folder: string, parameters: string[]): Promise<void> {
  try {
    await run('go', parameters, {
      cwd: folder,
      env: { ...process.env, GOWORK: 'off' },
      maxBuffer: 16 * 1024 * 1024,
    });
  } catch (error) {
    const { stderr, message } = error as Error & { stderr?: string };
    const lines = (stderr || message).trim().split('\n');
    throw new Error(`go ${parameters[0]}: ${lines.slice(-5).join(' · ')}`, { cause: error });
  }
}

async function unpackEtcd(tried: readonly string[], say: Say): Promise<EtcdBinary> {
  const attempts = [...tried];
  const what = 'unpacking the package etcd-server';
  const target = join(cacheFolder('etcd-package'), 'etcd');
  try {
    await unpackPackage({ name: 'etcd-server', program: 'usr/bin/etcd', target }, say);
    const binary = await inspect(target);
    if (binary !== undefined) return binary;
    attempts.push(`${what}: its etcd does not run`);
  } catch (error) {
    attempts.push(`${what}: ${(error as Error).message}`);
  }
  throw new Error(
    `cannot find or make an etcd. Install etcd 3.5 or newer, or set HOLDFAST_ETCD to the path of one. Tried: ${attempts.join('; ')}`,
  );
}
