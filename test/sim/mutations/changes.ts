/** Selects the mutations that a change concerns. */
import { execFileSync } from 'node:child_process';
import type { Mutation } from './mutation.ts';
import { filesOf } from './named-tests.ts';

/**
 * Returns the files in the working tree whose content differs from the commit. A file that was only renamed is none.
 * @throws Error if Git doesn't know the commit
 */
export function changedSince(commit: string, root: string): Set<string> {
  const git = (...args: string[]): string[] =>
    execFileSync('git', args, { cwd: root, encoding: 'utf8', stdio: 'pipe' }).split('\0').slice(0, -1);
  const diff = ['diff', '-z', '--name-only', '--find-renames=100%', '--diff-filter=AM'];
  return new Set([
    ...git(...diff, '--end-of-options', commit, '--'),
    ...git('ls-files', '-z', '--others', '--exclude-standard'),
  ]);
}

/**
 * Returns the mutations whose source file or test has changed. The first one of each changed file comes before the
 * second of any, so that a run which ends early has covered as many files as it could.
 */
export function concernedBy(changed: ReadonlySet<string>, mutations: readonly Mutation[]): Mutation[] {
  const byFile = Map.groupBy(mutations, (mutation) =>
    [mutation.file, ...('tests' in mutation ? filesOf(mutation) : [])].find((path) => changed.has(path)),
  );
  byFile.delete(undefined);
  return [...byFile.values()]
    .flatMap((ofFile) => ofFile.map((mutation, turn) => ({ mutation, turn })))
    .sort((a, b) => a.turn - b.turn)
    .map(({ mutation }) => mutation);
}
