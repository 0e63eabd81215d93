/** Tests mutations in a copy of the source tree in a temporary folder, by running seeds or tests there. */
import { execFile, execFileSync } from 'node:child_process';
import { cpSync, existsSync } from 'node:fs';
import { cp, mkdtemp, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { execPath } from 'node:process';
import { promisify } from 'node:util';
import { ROOT } from '../../../harness/servers/holdfast.ts';
import { writeBundle } from '../bundled.ts';
import { featuresText, NO_FEATURES } from '../features/features.ts';
import type { ProfileName } from '../profiles.ts';
import { mutated, type Mutation } from './mutation.ts';
import { failuresOf } from './named-tests.ts';

export interface Finding {
  /** The rules that were broken, or the tests that failed. Empty: the mutation was not detected. */
  readonly rules: readonly string[];
  /** What has run. */
  readonly by: string;
  /** What a worker logged about a violated contract. */
  readonly contract?: string | undefined;
}

/** Ends a seed that a mutation has made endless. A slow and busy machine must not reach it. */
const SEED_MS = 30_000;

const BUILD = ['tools/build.js', '--no-check'];

/** It tries one mutation at a time. In between, its sources and its dist/ are those of the checkout. */
export class Workshop {
  private readonly tree: string;

  private constructor(tree: string) {
    this.tree = tree;
  }

  static async open(): Promise<Workshop> {
    const tree = await mkdtemp(join(tmpdir(), 'holdfast-mutations-'));
    const listing = ['ls-files', '-z', '--cached', '--others', '--exclude-standard'];
    const paths = execFileSync('git', listing, { cwd: ROOT, encoding: 'utf8' }).split('\0').slice(0, -1);
    for (const path of paths)
      if (existsSync(join(ROOT, path))) cpSync(join(ROOT, path), join(tree, path), { recursive: true });
    await symlink(join(ROOT, 'node_modules'), join(tree, 'node_modules'));
    execFileSync(execPath, [...BUILD, '--if-changed'], { cwd: ROOT, stdio: 'inherit' });
    const workshop = new Workshop(tree);
    await workshop.copyDist();
    return workshop;
  }

  private async copyDist(): Promise<void> {
    await rm(join(this.tree, 'dist'), { recursive: true, force: true });
    await cp(join(ROOT, 'dist'), join(this.tree, 'dist'), { recursive: true });
  }

  async close(): Promise<void> {
    await rm(this.tree, { recursive: true, force: true });
  }

  /** @throws Error if the mutation's text is not in its file exactly once, or the test with its title fails anyway */
  async try(mutation: Mutation): Promise<Finding> {
    if ('title' in mutation) {
      const [failure] = await failuresOf(mutation, this.tree);
      if (failure !== undefined) throw new Error(`"${failure}" fails even without the mutation`);
    }
    const path = join(this.tree, mutation.file);
    const original = await readFile(path, 'utf8');
    await writeFile(path, mutated(original, mutation));
    try {
      if ('needsBuild' in mutation) await promisify(execFile)(execPath, BUILD, { cwd: this.tree });
      if ('tests' in mutation) return { rules: await failuresOf(mutation, this.tree), by: mutation.tests };
      return await this.run(mutation.profile, mutation.seeds, mutation.features);
    } finally {
      await writeFile(path, original);
      if ('needsBuild' in mutation) await this.copyDist();
    }
  }

  /** Bundles the current tree and runs seeds until one fails. */
  async run(profile: ProfileName, seeds: number, features = NO_FEATURES): Promise<Finding> {
    const command = join(this.tree, 'build/command.mjs');
    writeBundle(join(this.tree, 'test/sim/command.ts'), command);
    const flags = ['--single-threaded', '--max-semi-space-size=64'];
    const args = [...flags, command, '0', String(seeds), profile, '1', featuresText(features)];
    const lines = await new Promise<string[]>((resolve, reject) => {
      // The timeout stops endless loops that a mutation causes.
      execFile(execPath, args, { timeout: seeds * SEED_MS }, (error, stdout) => {
        const hasFinished = stdout.includes('"failures":');
        if (hasFinished) resolve(stdout.trim().split('\n'));
        else reject(error);
      });
    });
    const failure = JSON.parse(lines[0]) as { rules?: string[]; contract?: string };
    const total = JSON.parse(lines.at(-1)!) as { seeds: number };
    return { rules: failure.rules ?? [], by: `${total.seeds} seeds`, contract: failure.contract };
  }
}
