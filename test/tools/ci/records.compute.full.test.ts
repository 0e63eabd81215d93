import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, expect, test } from 'vitest';
import { useFolder } from '../../folder.ts';
import { Records } from '../../../tools/ci/records.ts';

const STAGES = ['types', 'test', 'image'];
const folder = useFolder();
let root: string;
let records: Records;

const git = (...args: string[]) => execFileSync('git', args, { cwd: root, encoding: 'utf8' }).trim();
const write = (path: string, text: string) => writeFileSync(join(root, path), text);
const passed = (name: string) => ({ name, ms: 61_000, failure: undefined, files: [] });

function commitAll(): string {
  git('add', '--all');
  git('-c', 'user.name=test', '-c', 'user.email=test@localhost', 'commit', '--quiet', '--message', 'All');
  return git('rev-parse', 'HEAD');
}

beforeEach(() => {
  root = mkdtempSync(join(folder, 'checkout-'));
  git('init', '--quiet');
  write('.gitignore', 'reports/\n');
  write('a.ts', 'one');
  commitAll();
  records = new Records(root);
});

test('a stage counts on its own commit, by its latest result', () => {
  const first = records.commit()!;
  expect(first).toBe(git('rev-parse', 'HEAD'));
  for (const stage of ['types', 'test']) expect(records.add(first, passed(stage))).toBe(true);
  expect(new Records(root).notPassed(first, STAGES)).toEqual(['image']);
  records.add(first, { ...passed('test'), failure: 'it ended with 1' });
  expect(records.notPassed(first, STAGES)).toEqual(['test', 'image']);
  write('a.ts', 'two');
  expect(records.notPassed(commitAll(), STAGES)).toEqual(STAGES);
});

test.each([
  ['changed', () => write('a.ts', 'two')],
  ['new', () => write('b.ts', 'two')],
  ['staged', () => (write('b.ts', 'two'), git('add', 'b.ts'))],
  ['deleted', () => rmSync(join(root, 'a.ts'))],
])('with a %s file, a stage counts only for exactly those files', (_, change) => {
  const clean = records.commit()!;
  change();
  const dirty = records.commit()!;
  records.add(dirty, passed('types'));
  expect(records.notPassed(records.commit(), ['types'])).toEqual([]);
  expect(records.notPassed(clean, ['types'])).toEqual(['types']);
  write('a.ts', 'six');
  expect(records.notPassed(records.commit(), ['types'])).toEqual(['types']);
});

test('a stage during which a file has changed is not recorded', () => {
  const commit = records.commit()!;
  write('a.ts', 'two');
  expect(records.add(commit, passed('types'))).toBe(false);
  expect(records.notPassed(commit, STAGES)).toEqual(STAGES);
});

test('a folder inside another repository has no commit', () => {
  mkdirSync(join(root, 'unpacked'));
  expect(new Records(join(root, 'unpacked')).commit()).toBeUndefined();
  expect(records.notPassed(undefined, STAGES)).toEqual(STAGES);
});

test('the table has each result and time, and the commit on which a missing stage last ran', () => {
  const first = records.commit()!;
  records.add(first, passed('image'));
  write('a.ts', 'two');
  const second = commitAll();
  const files = [{ path: 'a.test.ts', ms: 1, passed: 2, failed: 1, skipped: 3 }];
  records.add(second, passed('types'));
  records.add(second, { name: 'test', ms: 2_000, failure: 'it ended with 1', files });
  expect(
    records
      .status(second, [...STAGES, 'k6'])
      .replaceAll(/ +/g, ' ')
      .split('\n'),
  ).toEqual([
    'types passed 61 s',
    'test FAILED 2 s 2 passed, 1 failed, 3 skipped; it ended with 1',
    `image not run passed on ${first.slice(0, 8)}`,
    'k6 not run',
    `1 of 4 stages have passed on ${second.slice(0, 8)}`,
  ]);
});
