/**
 * Builds the load programs of this folder, and returns their commands. All take the arguments CLIENT URL CALLERS
 * CONNECTIONS WARMUP_SECONDS SECONDS. With `release`, the folder of another version, they use that one's client.
 */
import { globSync } from 'node:fs';
import { cp, mkdir } from 'node:fs/promises';
import { basename, delimiter, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { mustRun } from '../../../src/cli/dev/programs/provide.ts';
import { ROOT } from '../../../harness/servers/holdfast.ts';
import { buildJavaProgram, JAVA_LOAD, provideJdk } from '../../../harness/servers/programs/java.ts';
import { provideGo, provideVirtualEnvironment } from '../../../harness/servers/programs/languages.ts';

const HERE = import.meta.dirname;

async function outputFolder(name: string, release?: string): Promise<string> {
  const folder = join(ROOT, 'build/loads', release === undefined ? name : `${name}-${basename(release)}`);
  await mkdir(folder, { recursive: true });
  return folder;
}

export async function buildTypeScript(): Promise<string[]> {
  return [process.execPath, fileURLToPath(new URL('./load.ts', import.meta.url))];
}

export async function buildPython(release = ROOT): Promise<string[]> {
  const python = await provideVirtualEnvironment(['websockets', 'redis[hiredis]']);
  return [
    'env',
    `PYTHONPATH=${join(release, 'clients/python/src')}`,
    python.path,
    '-B',
    join(HERE, 'load.py'),
  ];
}

export async function buildGo(release?: string): Promise<string[]> {
  const [{ path: go }, folder] = [await provideGo(), await outputFolder('go', release)];
  await cp(join(HERE, 'go'), folder, { recursive: true });
  const replacement = `holdfast.example/holdfast=${join(release ?? ROOT, 'clients/go')}`;
  await mustRun(go, ['mod', 'edit', '-replace', replacement], folder);
  await mustRun(go, ['build', '-buildvcs=false', '-o', 'load', '.'], folder);
  return [join(folder, 'load')];
}

export async function buildJava(release?: string): Promise<string[]> {
  const { path: javac } = await provideJdk();
  let classPath = await buildJavaProgram(JAVA_LOAD);
  if (release !== undefined) {
    const folder = await outputFolder('java', release);
    const cwd = join(release, 'clients/java/holdfast-client/src/main/java');
    await mustRun(javac, ['-cp', classPath, '-d', folder, ...globSync('dev/**/*.java', { cwd })], cwd);
    classPath = folder + delimiter + classPath;
  }
  return ['java', '-cp', classPath, 'dev.holdfast.bench.Load'];
}

/** It has no client library, and releases early if the server can. */
export async function buildC(): Promise<string[]> {
  return [await compileC(join(HERE, 'load.c'), 'load')];
}

/** Returns the path of the output. */
export async function compileC(source: string, output: string, ...flags: string[]): Promise<string> {
  const path = join(await outputFolder('c'), output);
  await mustRun('cc', ['-std=c23', '-O2', '-Wall', '-Wextra', '-Werror', ...flags, '-o', path, source]);
  return path;
}
