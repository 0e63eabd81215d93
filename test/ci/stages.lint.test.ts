/** No test file is left out of CI. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { filesOf } from '../layout/tree.ts';
import { ROOT } from '../../harness/servers/holdfast.ts';
import { NEEDS } from '../servers/needs.ts';
import { filesOfStage, stageOf, STAGES } from './stages.ts';
import { listTestFiles } from './test-files.ts';

const listed = listTestFiles();

test('every test file is in a group of vitest.config.ts', () => {
  const files = filesOf().filter((path) => /\.(test|spec)\.[cm]?[jt]sx?$/.test(path));
  expect(files.filter((path) => !listed.some((file) => file.path === path))).toEqual([]);
});

test('every test file has a stage', () => {
  expect(listed.filter((file) => stageOf(file) === undefined)).toEqual([]);
});

test('a new file of any group but bench runs in the first level', () => {
  const groups = ['long', 'etcd', 'redis', 'audit', 'tools', 'clients'];
  const levels = groups.map((group) => stageOf({ path: `test/new.${group}.test.ts`, group })?.level);
  expect(levels).toEqual(groups.map(() => 'ci'));
});

test('every path that a stage names selects a file, and every stage has work', () => {
  for (const stage of STAGES) {
    const files = filesOfStage(stage, listed);
    const unused = stage.paths?.filter((part) => !files.some(({ path }) => path.includes(part)));
    expect(unused ?? [], stage.name).toEqual([]);
    expect(stage.script !== undefined || files.length > 0, stage.name).toBe(true);
  }
});

test('every row of the needed programs selects a file', () => {
  expect(NEEDS.filter(([pattern]) => !listed.some(({ path }) => pattern.test(path)))).toEqual([]);
});

test('every test that the guarantees cite runs in the first level', () => {
  const page = readFileSync(join(ROOT, 'docs/reference/guarantees.md'), 'utf8');
  const cited = page.match(/(?<=\.\.\/)test\/[\w./-]+/g)!;
  // The files in test/e2e/api/ are the suites of one test file.
  const paths = cited.map((path) => path.replace(/^test\/e2e\/api\/.*/, 'test/e2e/api.test.ts'));
  const firstLevel = listed.filter((file) => stageOf(file)?.level === 'ci').map(({ path }) => path);
  expect(paths.filter((path) => !firstLevel.includes(path))).toEqual([]);
});
