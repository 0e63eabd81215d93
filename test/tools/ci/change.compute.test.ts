import { execFileSync } from 'node:child_process';
import { expect, test } from 'vitest';
import { baseOfChange } from '../../../tools/ci/change.ts';
import { useFolder } from '../../folder.ts';

const folder = useFolder();
const git = (...args: string[]): string =>
  execFileSync('git', args, { cwd: folder, encoding: 'utf8' }).trim();

function commit(): string {
  const settings = ['user.name=a', 'user.email=a@example.com', 'commit.gpgSign=false'];
  git(...settings.flatMap((setting) => ['-c', setting]), 'commit', '--allow-empty', '--message=a');
  return git('rev-parse', 'HEAD');
}

test('a change is what no remote has yet, and at least the last commit', () => {
  git('init', '--quiet');
  const [first, second, third] = [commit(), commit(), commit()];
  expect(baseOfChange(folder)).toBe(second);
  git('update-ref', 'refs/remotes/origin/main', first);
  expect(baseOfChange(folder)).toBe(first);
  git('update-ref', 'refs/remotes/origin/main', third);
  expect(baseOfChange(folder)).toBe(second);
});
