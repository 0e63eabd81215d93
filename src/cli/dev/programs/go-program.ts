/**
 * Server programs that Go builds from their module, for `holdfast up --full`, tests and benchmarks. Each is
 * built once and kept in `$XDG_CACHE_HOME/holdfast/<name>-<version>/`.
 */
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { cacheFolder, oneAtATime, sayOnStderr, type Say, works } from './provide.ts';

const run = promisify(execFile);

export interface GoProgram {
  /** The name of the program, which is the last part of `source`. */
  readonly name: string;
  /** The package of its main function. */
  readonly source: string;
  readonly version: string;
}

/** Returns the path of the program. Rejects if there is no Go, or if the build fails. */
export async function provideGoProgram(
  { name, source, version }: GoProgram,
  say: Say = sayOnStderr,
): Promise<string> {
  const folder = cacheFolder(`${name}-${version}`);
  const program = join(folder, name);
  if (existsSync(program)) return program;
  if (!(await works('go', ['version']))) throw new Error(`there is no ${name}, and no Go to build it`);
  await mkdir(folder, { recursive: true });
  await oneAtATime(`${program}.lock`, `building ${name}`, say, async () => {
    if (existsSync(program)) return;
    say(`building ${name} ${version} with Go: about a minute, once; it is kept in ${folder}`);
    const made = await mkdtemp(join(folder, 'build-'));
    try {
      await install(`${source}@v${version}`, made);
      await rename(join(made, name), program);
    } finally {
      await rm(made, { recursive: true, force: true });
    }
  });
  return program;
}

async function install(source: string, folder: string): Promise<void> {
  try {
    await run('go', ['install', '-trimpath', '-ldflags=-s -w', source], {
      cwd: folder,
      env: { ...process.env, GOWORK: 'off', GOBIN: folder },
      maxBuffer: 16 * 1024 * 1024,
    });
  } catch (error) {
    const { stderr, message } = error as Error & { stderr?: string };
    const words = (stderr || message).trim().split('\n').slice(-3).join(' · ');
    throw new Error(`${source} could not be built: ${words}`, { cause: error });
  }
}
