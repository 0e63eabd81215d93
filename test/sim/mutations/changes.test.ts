import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { temporaryFolder } from '../../../harness/servers/holdfast.ts';
import { changedSince, concernedBy } from './changes.ts';
import type { Mutation } from './mutation.ts';

test('edited and new files have changed, committed or not, and a renamed one only if it was edited too', async () => {
  const { path: root, remove } = await temporaryFolder();
  onTestFinished(remove);
  const identity = [
    '-c',
    'user.name=test',
    '-c',
    'user.email=test@example.com',
    '-c',
    'commit.gpgsign=false',
  ];
  const git = (...args: string[]): unknown => execFileSync('git', [...identity, ...args], { cwd: root });
  const write = (name: string, text: string): void => writeFileSync(join(root, name), text);
  git('init', '--quiet');
  for (const name of ['same', 'committed', 'edited', 'renamed', 'both']) write(name, `${name}\n`.repeat(50));
  git('add', '.');
  git('commit', '--quiet', '-m', 'before');
  write('committed', 'new');
  git('mv', 'renamed', 'renamed.full');
  git('mv', 'both', 'both.full');
  write('both.full', 'both\n'.repeat(49));
  git('commit', '--quiet', '-am', 'after');
  write('edited', 'new');
  write('untracked', 'new');
  expect(changedSince('HEAD~1', root)).toEqual(new Set(['both.full', 'committed', 'edited', 'untracked']));
  expect(() => changedSince('no-such-commit', root)).toThrow('no-such-commit');
});

test('a change concerns the mutations of its sources and tests, and the changed files take turns', () => {
  const mutation = (name: string, file: string, tests = 'test/lock/waits'): Mutation => ({
    ...{ name, file, tests },
    ...{ find: 'a', replace: 'b' },
  });
  const mutations = [
    mutation('a1', 'src/a.ts'),
    mutation('a2', 'src/a.ts'),
    mutation('untouched', 'src/b.ts'),
    mutation('by its test', 'src/b.ts', 'test/sim/mutations/changes'),
    mutation('c1', 'src/c.ts'),
  ];
  const changed = new Set(['src/a.ts', 'src/c.ts', 'test/sim/mutations/changes.test.ts']);
  expect(concernedBy(changed, mutations).map(({ name }) => name)).toEqual(['a1', 'by its test', 'c1', 'a2']);
  expect(concernedBy(new Set(['README.md']), mutations)).toEqual([]);
});
