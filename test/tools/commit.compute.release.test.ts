/** Runs tools/commit.js in each kind of source tree. */
import { execFileSync } from 'node:child_process';
import { cpSync, mkdtempSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, expect, it } from 'vitest';
import { useFolder } from '../folder.ts';
import { ROOT } from '../../harness/servers/holdfast.ts';

const folder = useFolder();
let cwd: string;
let head: string;

function shell(script: string): string {
  const env = { PATH: process.env['PATH'], HOME: folder };
  return execFileSync('sh', ['-ec', script], { cwd, env, encoding: 'utf8', stdio: 'pipe' }).trim();
}

const commitAfter = (script: string): string =>
  shell(`${script}; node -e "import('./tools/commit.js').then((it) => console.log(it.commitOf('.')))"`);

beforeEach(() => {
  cwd = mkdtempSync(join(folder, 'tree-'));
  for (const path of ['.gitattributes', 'package.json', 'tools/commit.js'])
    cpSync(join(ROOT, path), join(cwd, path));
  head = shell(`git init -q; git add .; git -c user.name=test -c user.email=test@localhost commit -qm All
    git rev-parse HEAD`);
});

it.each([
  ["a clone with a user's files", 'touch keys.yaml', ''],
  ['a changed file', 'echo >> package.json', '-dirty'],
  ['a new source file', 'mkdir src; touch src/new.ts', '-dirty'],
  ['a worktree', 'git worktree add -q other; cd other', ''],
  ['an archive', 'git archive --prefix other/ HEAD | tar xf -; rm -rf .git; cd other', ''],
  ["an image's build argument", 'export HOLDFAST_BUILD_COMMIT=$(git rev-parse HEAD); rm -rf .git', ''],
])('finds the commit of %s', (_, script, suffix) => {
  expect(commitAfter(script)).toBe(head + suffix);
});

it('finds none for a copy inside another repository', () => {
  expect(commitAfter('mkdir other; cp -R tools other; cd other')).toBe('undefined');
});

it('rejects a given commit that is not a hash', () => {
  expect(() => commitAfter('export HOLDFAST_BUILD_COMMIT=main')).toThrow('must be a commit hash');
});
