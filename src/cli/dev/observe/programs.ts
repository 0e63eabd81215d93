/**
 * Finds the programs of Prometheus and its companions for `holdfast up --observe` and the
 * tests. The first of these that works is used; the system's packages are only unpacked,
 * not installed (debian-package.ts):
 *
 *   HOLDFAST_PROMETHEUS, HOLDFAST_PROMTOOL, … ─► PATH ─► cache ─► apt-get download, dpkg -x ─► error
 *                                                          └─ alertmanager: build with Go ─► error
 */
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { unpackPackage } from '../programs/debian-package.ts';
import { provideGoProgram } from '../programs/go-program.ts';
import { cacheFolder, sayOnStderr, type Say } from '../programs/provide.ts';

const run = promisify(execFile);

/** Debian's Alertmanager needs files that only an installation puts into their place, and has no pages. */
const ALERTMANAGER = {
  name: 'alertmanager',
  source: 'github.com/prometheus/alertmanager/cmd/alertmanager',
  version: '0.28.1',
} as const;

/** Each with its names, of which the last one is Debian's, and Debian's package. */
const PROGRAMS = {
  prometheus: { names: ['prometheus'], from: 'prometheus' },
  promtool: { names: ['promtool'], from: 'prometheus' },
  alertmanager: { names: ['alertmanager', 'prometheus-alertmanager'], from: 'prometheus-alertmanager' },
  amtool: { names: ['amtool'], from: 'prometheus-alertmanager' },
  node_exporter: {
    names: ['node_exporter', 'prometheus-node-exporter'],
    from: 'prometheus-node-exporter',
  },
  redis_exporter: {
    names: ['redis_exporter', 'prometheus-redis-exporter'],
    from: 'prometheus-redis-exporter',
  },
} as const;
export type ProgramName = keyof typeof PROGRAMS;

export interface ProgramBinary {
  readonly path: string;
  /** "2.42.0" */
  readonly version: string;
}

/** Finds the program, or unpacks it. Throws an Error that says what was tried. */
export async function provideProgram(name: ProgramName, say: Say = sayOnStderr): Promise<ProgramBinary> {
  const variable = `HOLDFAST_${name.toUpperCase()}`;
  const named = process.env[variable];
  if (named !== undefined && named !== '') {
    const binary = await inspect(named);
    if (binary === undefined) throw new Error(`${variable} names ${named}, which is not a working ${name}`);
    return binary;
  }
  const { names, from } = PROGRAMS[name];
  const installed = await firstOf(names);
  if (installed !== undefined) return installed;
  if (name === ALERTMANAGER.name)
    return { path: await provideGoProgram(ALERTMANAGER, say), version: ALERTMANAGER.version };
  const file = names.at(-1)!;
  const folder = cacheFolder(from);
  const unpacked = join(folder, 'root', 'usr', 'bin', file);
  const before = await firstOf([unpacked]);
  if (before !== undefined) return before;
  let tried = 'it does not run';
  try {
    await unpackPackage({ name: from, program: `usr/bin/${file}`, target: join(folder, file) }, say);
    const binary = await inspect(unpacked);
    if (binary !== undefined) return binary;
  } catch (error) {
    tried = (error as Error).message;
  }
  throw new Error(
    `cannot find ${name}. Install it, or set ${variable} to its path. Tried: unpacking the package ${from}: ${tried}`,
  );
}

async function firstOf(paths: readonly string[]): Promise<ProgramBinary | undefined> {
  for (const path of paths) {
    const binary = path.includes('/') && !existsSync(path) ? undefined : await inspect(path);
    if (binary !== undefined) return binary;
  }
  return undefined;
}

/** Returns undefined if the program does not run. */
async function inspect(path: string): Promise<ProgramBinary | undefined> {
  try {
    const { stdout, stderr } = await run(path, ['--version'], { timeout: 30_000 });
    const version = /(?:version|Exporter) (\d+\.\d+\.\d+)?/.exec(`${stdout}${stderr}`);
    return version === null ? undefined : { path, version: version[1] ?? 'of an unknown version' };
  } catch {
    return undefined;
  }
}
