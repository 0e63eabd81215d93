/** Runs one stage as a child process, and collects its results. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { ROOT, temporaryFolder } from '../../harness/servers/holdfast.ts';
import type { Level, TestFile } from './file-name.ts';
import type { FileResult } from './reporter.ts';
import type { Stage } from './stages.ts';
import { VITEST } from './test-files.ts';

/** The reporter ends a file that hangs much sooner. These limits end whatever else hangs. */
const STAGE_MS: Record<Level, number> = { ci: 60 * 60_000, full: 90 * 60_000, release: 240 * 60_000 };
const RUN_VITEST = [process.execPath, VITEST, 'run'];
const REPORTERS = ['--reporter=default', `--reporter=${join(ROOT, 'tools/ci/reporter.ts')}`];

export interface Outcome {
  /** Why the stage failed. */
  readonly failure: string | undefined;
  readonly files: readonly FileResult[];
  /** The paths of the files that belong to the change, but for which there was no time. */
  readonly leftOut?: readonly string[];
}

/** @param isPart whether `files` are only some of the stage's files */
export async function runStage(stage: Stage, files: readonly TestFile[], isPart: boolean): Promise<Outcome> {
  const env = stage.env?.() ?? {};
  const settings = Object.entries(env).map(([name, value]) => ` ${name}=${value}`);
  console.log(`== ${stage.name}: ${stage.purpose}${settings.length > 0 ? ';' : ''}${settings.join('')}`);
  const paths = files.map(({ path }) => path);
  const limitMs = STAGE_MS[stage.level];
  if (stage.isCheck) {
    const check = ['npm', 'run', '--silent', stage.script!, '--', ...(stage.args ?? [])];
    return { failure: await run(check, env, limitMs), files: [] };
  }
  if (stage.script !== undefined) {
    const npm = stage.script === 'test' ? ['npm', 'test'] : ['npm', 'run', stage.script];
    return runTests([...npm, '--', ...(isPart ? paths : [])], paths, env, limitMs);
  }
  return runTests([...RUN_VITEST, ...paths], paths, env, limitMs);
}

/** Runs files of the second level. After `seconds`, those that have not ended are stopped, and don't count. */
export function runFiles(files: readonly TestFile[], seconds?: number): Promise<Outcome> {
  const paths = files.map(({ path }) => path);
  const command = [...RUN_VITEST, ...paths];
  return seconds === undefined
    ? runTests(command, paths, {}, STAGE_MS.full)
    : runTests(command, paths, {}, Math.floor(seconds * 1_000), 'stop');
}

/**
 * Runs a vitest command. Each of the `expected` files that has no result counts as one failure.
 *
 * @param atLimit with 'stop', only the files that have ended within the time limit count
 */
export async function runTests(
  command: readonly string[],
  expected: readonly string[],
  env: NodeJS.ProcessEnv,
  limitMs: number,
  atLimit: 'fail' | 'stop' = 'fail',
): Promise<Outcome> {
  const folder = await temporaryFolder();
  try {
    const report = join(folder.path, 'report.jsonl');
    await writeFile(report, '');
    const failure = await run([...command, ...REPORTERS], { ...env, HOLDFAST_TEST_REPORT: report }, limitMs);
    const lines = (await readFile(report, 'utf8')).split('\n').filter(Boolean);
    const files = lines.map((line) => JSON.parse(line) as FileResult);
    if (atLimit === 'stop' && failure === overrun(limitMs))
      return { failure: files.some(({ failed }) => failed > 0) ? 'a file failed' : undefined, files };
    const missing = expected.filter((path) => !files.some((file) => file.path === path));
    files.push(...missing.map(failedFile));
    if (missing.length > 0)
      return { failure: `${failure ?? 'it ended'}; ${missing.length} of its files have no result`, files };
    // Vitest also fails for an unhandled error, which belongs to no test.
    if (failure !== undefined && files.every(({ failed }) => failed === 0))
      files.push(failedFile('(no file)'));
    return { failure, files };
  } finally {
    await folder.remove();
  }
}

const overrun = (limitMs: number): string => `it did not end within ${limitMs / 1_000} s`;

function failedFile(path: string): FileResult {
  return { path, ms: 0, passed: 0, failed: 1, skipped: 0 };
}

/**
 * Returns why the command failed, or undefined. It gets its own process group, so that no server that it leaves
 * behind can disturb the next stage.
 */
async function run(
  [program, ...args]: readonly string[],
  env: NodeJS.ProcessEnv,
  limitMs: number,
): Promise<string | undefined> {
  const child = spawn(program, args, {
    cwd: ROOT,
    env: { ...process.env, ...env },
    stdio: ['ignore', 'inherit', 'inherit'],
    detached: true,
  });
  const killGroup = (): void => {
    try {
      process.kill(-child.pid!, 'SIGKILL');
    } catch {
      // The group has ended.
    }
  };
  const limit = AbortSignal.timeout(limitMs);
  process.once('exit', killGroup);
  try {
    const [code, signal] = await once(child, 'exit', { signal: limit });
    return code === 0 ? undefined : `it ended with ${code ?? signal}`;
  } catch (error) {
    return limit.aborted ? overrun(limitMs) : (error as Error).message;
  } finally {
    process.off('exit', killGroup);
    killGroup();
  }
}
