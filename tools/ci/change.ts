import { execFileSync } from 'node:child_process';
import { ROOT } from '../../harness/servers/holdfast.ts';

/**
 * Returns the commit that the current change starts from. The change is everything that is in no branch of a
 * remote yet, and at least the last commit.
 */
export function baseOfChange(root = ROOT): string {
  const git = (...args: string[]): string =>
    execFileSync('git', args, { cwd: root, encoding: 'utf8' }).trim();
  const history = git('rev-list', '--first-parent', '--boundary', 'HEAD', '--not', '--remotes');
  return /^-(\w+)/m.exec(history)?.[1] ?? git('rev-parse', 'HEAD~');
}
