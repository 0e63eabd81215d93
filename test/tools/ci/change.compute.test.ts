import { execFileSync } from 'node:child_process';
import { mkdtempSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, expect, test } from 'vitest';
import { LATEST_RELEASE } from '../../../harness/servers/release.ts';
import { baseOfChange, changedPaths } from '../../../tools/ci/change.ts';
import { Passes } from '../../../tools/ci/passes.ts';
import { useFolder } from '../../folder.ts';

const folder = useFolder();
let root: string;
const git = (...args: string[]): string => execFileSync('git', args, { cwd: root, encoding: 'utf8' }).trim();
const write = (name: string, text = name): void => writeFileSync(join(root, name), text);

const AUTHOR = ['-c', 'user.name=a', '-c', 'user.email=a@example.com', '-c', 'commit.gpgSign=false'];

function commit(): string {
  git('add', '--all');
  git(...AUTHOR, 'commit', '--allow-empty', '--message=a');
  return git('rev-parse', 'HEAD');
}

beforeEach(() => {
  root = mkdtempSync(join(folder, 'checkout-'));
  git('init', '--quiet');
  write('.gitignore', 'reports/\n');
});

test('a change is what no remote has yet, or else everything since the latest release', () => {
  const [first, , third] = [commit(), commit(), commit()];
  expect(baseOfChange(root, '')).toBe(LATEST_RELEASE);
  git('update-ref', 'refs/remotes/origin/main', first);
  expect(baseOfChange(root, '')).toBe(first);
  git('update-ref', 'refs/remotes/origin/main', third);
  expect(baseOfChange(root, '')).toBe(LATEST_RELEASE);
});

test('a merged branch is part of the change, and not its base', () => {
  const first = commit();
  git('checkout', '--quiet', '-b', 'side');
  write('side');
  commit();
  git('checkout', '--quiet', '-');
  git(...AUTHOR, 'merge', '--quiet', '--no-ff', '--message=a', 'side');
  expect(baseOfChange(root, '')).toBe(LATEST_RELEASE);
  git('update-ref', 'refs/remotes/origin/main', first);
  expect(baseOfChange(root, '')).toBe(first);
  expect(changedPaths(first, root).flat()).toEqual(['side']);
});

test('a named base counts if it exists', () => {
  const [first] = [commit(), commit()];
  expect(baseOfChange(root, first)).toBe(first);
  expect(baseOfChange(root, '0'.repeat(40))).toBe(LATEST_RELEASE);
});

test('the paths of a change come newest first, with both ends of a move', () => {
  write('old');
  write('edited');
  const base = commit();
  write('größe');
  commit();
  renameSync(join(root, 'old'), join(root, 'new'));
  commit();
  write('edited', 'again');
  write('untracked');
  expect(changedPaths(base, root)).toEqual([['edited', 'untracked'], ['new', 'old'], ['größe']]);
});

test('passes add up over several runs, until a stage fails or a file changes', () => {
  commit();
  new Passes(root).record('a', 'passed');
  new Passes(root).record('b', 'passed');
  commit();
  expect(new Passes(root).stages()).toEqual(['a', 'b']);
  new Passes(root).record('a', 'failed');
  expect(new Passes(root).stages()).toEqual(['b']);
  write('code');
  expect(new Passes(root).stages()).toEqual([]);
  commit();
  expect(new Passes(root).stages()).toEqual([]);
});

test('a pass counts for no commit if the code changed before or during its run', () => {
  commit();
  const before = new Passes(root);
  write('code');
  const uncommitted = new Passes(root);
  commit();
  before.record('a', 'passed');
  uncommitted.record('b', 'passed');
  expect(new Passes(root).stages()).toEqual([]);
  git('checkout', '--quiet', 'HEAD~');
  expect(new Passes(root).stages()).toEqual([]);
});
