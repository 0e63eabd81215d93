/**
 * The latest result of each stage on each commit, in `reports/ci/COMMIT/STAGE.json`. A file per stage lets
 * several machines share one run.
 */
import { spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import {
  existsSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { type StageResult, totalsOf } from './summary.ts';

export interface StageRecord extends StageResult {
  readonly commit: string;
  /** In ISO 8601. */
  readonly endedAt: string;
  /** The value of HOLDFAST_TEST_SEED. */
  readonly seed: string | undefined;
}

export class Records {
  private readonly root: string;
  private readonly folder: string;

  /** @param root the checkout */
  constructor(root: string) {
    this.root = root;
    this.folder = join(root, 'reports', 'ci');
  }

  /**
   * Names the checkout's current contents: the commit, followed by `-dirty-` and a hash if anything differs from
   * it. Undefined outside a Git checkout.
   */
  commit(): string | undefined {
    const head = this.git('rev-parse', 'HEAD')?.trim();
    const changed = this.git('diff', 'HEAD', '--name-only', '--no-renames', '-z');
    const added = this.git('ls-files', '--others', '--exclude-standard', '-z');
    if (head === undefined || changed === undefined || added === undefined) return undefined;
    const paths = (changed + added).split('\0').filter(Boolean).sort();
    if (paths.length === 0) return head;
    const hash = createHash('sha256');
    for (const path of paths) {
      const file = join(this.root, path);
      const stats = lstatSync(file, { throwIfNoEntry: false });
      hash
        .update(`${path} ${stats?.mode} ${stats?.size}\0`)
        .update(stats?.isFile() ? readFileSync(file) : '');
    }
    return `${head}-dirty-${hash.digest('hex').slice(0, 8)}`;
  }

  /** Records the result of a whole stage that began on `commit`. Returns false if the checkout has changed since. */
  add(commit: string, result: StageResult): boolean {
    if (this.commit() !== commit) return false;
    const seed = process.env['HOLDFAST_TEST_SEED'];
    const record: StageRecord = { commit, endedAt: new Date().toISOString(), seed, ...result };
    const file = join(this.folder, commit, `${result.name}.json`);
    mkdirSync(join(this.folder, commit), { recursive: true });
    // An interrupted run must not leave half a record.
    writeFileSync(`${file}.new`, `${JSON.stringify(record, null, 2)}\n`);
    renameSync(`${file}.new`, file);
    return true;
  }

  /** Returns those of the stages that have failed on the commit, or have not run on it. */
  notPassed(commit: string | undefined, stages: readonly string[]): string[] {
    return stages.filter((stage) => {
      const record = commit === undefined ? undefined : this.read(commit, stage);
      return record === undefined || record.failure !== undefined;
    });
  }

  /** Returns a table of the stages. For one that has not run on `commit`, it adds the latest other result. */
  status(commit: string, stages: readonly string[]): string {
    const lines = stages.map((stage) => {
      const record = this.read(commit, stage);
      if (record !== undefined) {
        const { failure, ms, files } = record;
        const remarks = [files.length > 0 && totalsOf(files), failure].filter(Boolean).join('; ');
        return rowOf(stage, verdictOf(record), `${Math.round(ms / 1_000)} s`, remarks);
      }
      const other = this.latest(stage);
      return rowOf(stage, 'not run', '', other ? `${verdictOf(other)} on ${shorten(other.commit)}` : '');
    });
    const passed = stages.length - this.notPassed(commit, stages).length;
    return [...lines, `${passed} of ${stages.length} stages have passed on ${shorten(commit)}`].join('\n');
  }

  private latest(stage: string): StageRecord | undefined {
    const commits = existsSync(this.folder) ? readdirSync(this.folder) : [];
    const records = commits.flatMap((commit) => this.read(commit, stage) ?? []);
    return records.sort((a, b) => a.endedAt.localeCompare(b.endedAt)).at(-1);
  }

  private read(commit: string, stage: string): StageRecord | undefined {
    const file = join(this.folder, commit, `${stage}.json`);
    if (!existsSync(file)) return undefined;
    try {
      return JSON.parse(readFileSync(file, 'utf8')) as StageRecord;
    } catch (error) {
      throw new Error(`${file} can't be read; delete it: ${(error as Error).message}`, { cause: error });
    }
  }

  private git(...args: string[]): string | undefined {
    // Git would otherwise report on a repository that contains the folder.
    if (!existsSync(join(this.root, '.git'))) return undefined;
    const { status, stdout } = spawnSync('git', args, { cwd: this.root, encoding: 'utf8' });
    return status === 0 ? stdout : undefined;
  }
}

function verdictOf({ failure }: StageRecord): string {
  return failure === undefined ? 'passed' : 'FAILED';
}

function rowOf(stage: string, verdict: string, time: string, remarks: string): string {
  return `${stage.padEnd(18)}${verdict.padEnd(8)}${time.padStart(7)}  ${remarks}`.trimEnd();
}

function shorten(commit: string): string {
  return commit.replace(/^(\w{8})\w+/, '$1');
}
