/** The change that `.ci/run` checks: where it starts, and which files it touches. */
import { execFileSync, spawnSync } from 'node:child_process';
import { ROOT } from '../../harness/servers/holdfast.ts';
import { LATEST_RELEASE } from '../../harness/servers/release.ts';

export const git = (root: string, ...args: string[]): string =>
  execFileSync('git', args, { cwd: root, encoding: 'utf8' }).trim();

/**
 * Returns the commit that the change starts from: the one in `HOLDFAST_CI_SINCE`, or else the newest that a remote
 * has. In a clean clone that would be the last commit itself, so the latest release takes its place.
 */
export function baseOfChange(root = ROOT, named = process.env['HOLDFAST_CI_SINCE']): string {
  if (named) {
    if (spawnSync('git', ['cat-file', '-e', `${named}^{commit}`], { cwd: root }).status === 0) return named;
    // A workflow names such a commit after a forced push.
    console.log(`HOLDFAST_CI_SINCE: there is no commit ${named}, so the change starts at the latest release`);
    return LATEST_RELEASE;
  }
  // Each line has a commit and its parents. Without any remote, the last line is the first commit, which has none.
  const history = git(root, 'rev-list', '--first-parent', '--parents', 'HEAD', '--not', '--remotes');
  return history.split('\n').at(-1)!.split(' ')[1] ?? LATEST_RELEASE;
}

/** Returns the paths that are not committed, and then those of each commit, newest first. A move has two paths. */
export function changedPaths(base: string, root = ROOT): string[][] {
  const paths = (...args: string[]): string[] =>
    git(root, ...args)
      .split('\0')
      .filter(Boolean);
  const names = ['--name-only', '--no-renames', '-z'];
  const commits = git(root, 'rev-list', `${base}..HEAD`).split('\n').filter(Boolean);
  return [
    [...paths('diff', ...names, 'HEAD'), ...paths('ls-files', '--others', '--exclude-standard', '-z')],
    ...commits.map((commit) => paths('diff-tree', '-r', '--no-commit-id', ...names, commit)),
  ];
}
