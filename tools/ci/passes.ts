/** Which stages have passed on the code of this checkout, so that a release can take several sittings. */
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { ROOT } from '../../harness/servers/holdfast.ts';
import { git } from './change.ts';

interface Stored {
  readonly tree: string;
  readonly stages: readonly string[];
}

export class Passes {
  private readonly root: string;
  private readonly file: string;
  /** Git's hash of all files when the run began, or undefined if some change was not committed. */
  readonly tree: string | undefined;

  constructor(root = ROOT) {
    this.root = root;
    this.file = join(root, 'reports', 'passed-stages.json');
    this.tree = this.currentTree();
  }

  /** Returns nothing once a file has changed. */
  stages(): readonly string[] {
    if (!existsSync(this.file) || !this.isUnchanged()) return [];
    const { tree, stages } = JSON.parse(readFileSync(this.file, 'utf8')) as Stored;
    return tree === this.tree ? stages : [];
  }

  /** A failure cancels an earlier pass. */
  record(stage: string, verdict: 'passed' | 'failed'): void {
    if (!this.isUnchanged()) return;
    const others = this.stages().filter((name) => name !== stage);
    const stored: Stored = { tree: this.tree!, stages: verdict === 'passed' ? [...others, stage] : others };
    mkdirSync(dirname(this.file), { recursive: true });
    writeFileSync(this.file, `${JSON.stringify(stored, null, 2)}\n`);
  }

  private isUnchanged(): boolean {
    return this.tree !== undefined && this.currentTree() === this.tree;
  }

  private currentTree(): string | undefined {
    const isCommitted = git(this.root, 'status', '--porcelain') === '';
    return isCommitted ? git(this.root, 'rev-parse', 'HEAD^{tree}') : undefined;
  }
}
