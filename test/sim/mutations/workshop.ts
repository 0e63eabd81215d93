/** Tests mutations in a copy of the source tree in a temporary folder, by running seeds or tests there. */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { cp, mkdtemp, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { execPath } from 'node:process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { writeBundle } from '../bundled.ts';
import { featuresText, NO_FEATURES } from '../features/features.ts';
import type { Mutation } from './mutations.ts';
import type { ProfileName } from '../profiles.ts';

const ROOT = fileURLToPath(new URL('../../..', import.meta.url));
const execute = promisify(execFile);

export interface Finding {
  /** The rules that were broken. Empty: the mutation was not detected. */
  readonly rules: readonly string[];
  /** What had run by then. */
  readonly after: string;
  /** What a worker logged about a violated contract. */
  readonly contract?: string | undefined;
}

/** The parts of vitest's JSON report that are used here. */
interface TestReport {
  readonly testResults: readonly {
    readonly assertionResults: readonly { readonly status: string; readonly title: string }[];
  }[];
}

/** Ends a seed that a mutation has made endless. A slow and busy machine must not reach it. */
export const SEED_MS = 30_000;

const PARTS = ['src', 'test', 'harness', 'loadtest', 'tools', 'package.json', 'vitest.config.ts'];

export class Workshop {
  private readonly folder: string;

  private constructor(folder: string) {
    this.folder = folder;
  }

  static async open(): Promise<Workshop> {
    const folder = await mkdtemp(join(tmpdir(), 'holdfast-mutations-'));
    for (const part of PARTS) {
      await cp(join(ROOT, part), join(folder, 'tree', part), { recursive: true });
    }
    await symlink(join(ROOT, 'node_modules'), join(folder, 'tree/node_modules'));
    return new Workshop(folder);
  }

  async close(): Promise<void> {
    await rm(this.folder, { recursive: true, force: true });
  }

  /** @throws Error unless the text of the mutation is in its file exactly once */
  async try(mutation: Mutation): Promise<Finding> {
    const path = join(this.folder, 'tree', mutation.file);
    const original = await readFile(path, 'utf8');
    await writeFile(path, mutated(original, mutation));
    try {
      if ('tests' in mutation) return await this.runTests(mutation.tests);
      return await this.run(mutation.profile, mutation.seeds, mutation.features);
    } finally {
      await writeFile(path, original);
    }
  }

  /** Compiles the current tree and runs seeds until one fails. */
  async run(profile: ProfileName, seeds: number, features = NO_FEATURES): Promise<Finding> {
    const command = join(this.folder, 'command.mjs');
    writeBundle(join(this.folder, 'tree/test/sim/command.ts'), command);
    // The timeout stops endless loops that a mutation causes.
    const options = { timeout: seeds * SEED_MS };
    const { stdout } = await execute(
      execPath,
      [
        '--single-threaded',
        '--max-semi-space-size=64',
        command,
        '0',
        String(seeds),
        profile,
        '1',
        featuresText(features),
      ],
      options,
    );
    const lines = stdout.trim().split('\n');
    const failure = JSON.parse(lines[0]) as { rules?: string[]; contract?: string };
    const total = JSON.parse(lines[lines.length - 1]) as { seeds: number };
    return { rules: failure.rules ?? [], after: `${total.seeds} seeds`, contract: failure.contract };
  }

  /** Uses the titles of failed tests as the names of the rules. */
  private async runTests(file: string): Promise<Finding> {
    const output = join(this.folder, 'report.json');
    const vitest = join(ROOT, 'node_modules/vitest/vitest.mjs');
    const command = [vitest, 'run', '--reporter', 'json', '--outputFile', output, file];
    await rm(output, { force: true });
    const cwd = join(this.folder, 'tree');
    // With a drawn seed, a property test could miss its mutation by chance.
    // The copy can't build dist/, and no test of a mutation starts the program.
    const env = { ...process.env, HOLDFAST_TEST_SEED: undefined, HOLDFAST_TESTS_DIST_READY: 'true' };
    await once(spawn(execPath, command, { cwd, env, stdio: ['ignore', 'ignore', 'inherit'] }), 'exit');
    const report = JSON.parse(await readFile(output, 'utf8')) as TestReport;
    const tests = report.testResults.flatMap(({ assertionResults }) => assertionResults);
    if (tests.length === 0) throw new Error(`no test of ${file} ran in the copy of the source tree`);
    const failed = tests.filter(({ status }) => status === 'failed').map(({ title }) => `"${title}"`);
    return { rules: failed, after: `${tests.length} tests of ${file}` };
  }
}

/** @throws Error unless each text to replace exists exactly once */
function mutated(original: string, mutation: Mutation): string {
  let text = original;
  for (const { find, replace } of [mutation, ...(mutation.also === undefined ? [] : [mutation.also])]) {
    const places = text.split(find).length - 1;
    if (places !== 1)
      throw new Error(`"${mutation.name}": its text stands ${places} times in ${mutation.file}`);
    // Use a function, because `$&` and similar patterns have a meaning in a replacement text.
    text = text.replace(find, () => replace);
  }
  return text;
}
