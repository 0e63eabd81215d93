/** No test file is left out of CI. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { parse } from 'yaml';
import { filesOf } from '../../layout/tree.ts';
import { ROOT } from '../../../harness/servers/holdfast.ts';
import { NEEDS } from '../../servers/needs.ts';
import { parseTestFile } from '../../../tools/ci/file-name.ts';
import { filesOfStage, stageOf, STAGES, stagesOfLevel } from '../../../tools/ci/stages.ts';
import { AREAS, REQUIRED_AREAS } from '../../../tools/ci/areas.ts';
import { filesOfAreas } from '../../../tools/ci/selection.ts';
import { listTestFiles } from '../../../tools/ci/test-files.ts';

const listed = listTestFiles();

test('every test file is in test/, and has a stage', () => {
  const files = filesOf().filter((path) => /\.(test|spec)\.[cm]?[jt]sx?$/.test(path));
  const staged = listed.filter(stageOf).map(({ path }) => path);
  expect(files.filter((path) => !staged.includes(path))).toEqual([]);
});

test.each([
  ['test/lock/leases.test.ts', 'test'],
  ['test/a.front.process.test.ts', 'test'],
  ['test/a.etcd.leases.test.ts', 'leases'],
  ['test/a.clients.serial.full.test.ts', 'serial.full'],
  ['test/a.compute.release.test.ts', 'compute.release'],
  ['test/a.full.test.ts', undefined],
])('the stage of %s is %s', (path, stage) => expect(stageOf(parseTestFile(path))?.name).toBe(stage));

test('a file that needs more than Node names the kind compute, leases or serial', () => {
  const inNpmTest = listed.filter((file) => stageOf(file)?.name === 'test');
  expect(inNpmTest.filter(({ needsOnlyNode }) => !needsOnlyNode)).toEqual([]);
});

test('every stage has work', () => {
  const idle = STAGES.filter(
    (stage) => !stage.script && !stage.followsChange && filesOfStage(stage, listed).length === 0,
  );
  expect(idle).toEqual([]);
});

test('some folder selects each file of the second level', () => {
  const selected = filesOfAreas([...REQUIRED_AREAS, ...AREAS], listed);
  const others = listed.filter((file) => file.level === 'full' && !selected.includes(file));
  expect(
    others.map(({ path }) => path),
    'add them to tools/ci/areas.ts',
  ).toEqual([]);
});

test('every folder and test in the table of areas exists', () => {
  const areas = [...REQUIRED_AREAS, ...AREAS];
  const files = filesOf();
  const folders = areas.flatMap(([folders]) => folders);
  expect(folders.filter((folder) => !files.some((path) => path.startsWith(folder)))).toEqual([]);
  const tests = areas.flatMap(([, tests]) => tests);
  expect(tests.filter((start) => filesOfAreas([[[], [start]]], listed).length === 0)).toEqual([]);
});

test('the nightly workflow has a job for each stage of a release', () => {
  const { jobs } = parse(readFileSync(join(ROOT, '.github/workflows/full.yml'), 'utf8'));
  const names = jobs.stage.strategy.matrix.stages.flatMap((stages: string) => stages.split(' '));
  expect(names).toEqual(stagesOfLevel('release').map(({ name }) => name));
});

test('every row of the needed programs selects a file', () => {
  expect(NEEDS.filter(([pattern]) => !listed.some(({ path }) => pattern.test(path)))).toEqual([]);
});

test('every test that the guarantees cite runs in ci:full', () => {
  const page = readFileSync(join(ROOT, 'docs/reference/guarantees.md'), 'utf8');
  const cited = page.match(/(?<=\.\.\/)test\/[\w./-]+/g)!;
  // The files in test/e2e/api/ are the suites of one test file.
  const paths = cited.map((path) =>
    path.replace(/^test\/e2e\/api\/.*/, 'test/e2e/api.front.process.test.ts'),
  );
  const fixed = listed.filter(({ level }) => level !== 'release').map(({ path }) => path);
  expect(paths.filter((path) => !fixed.includes(path))).toEqual([]);
});
