import { expect, test } from 'vitest';
import { secondsOfFirstLevel, withResults } from '../../../tools/ci/durations.ts';
import { parseTestFile } from '../../../tools/ci/file-name.ts';

const passed = (path: string, ms: number) => ({ path, ms, passed: 1, failed: 0, skipped: 0 });
const secondsOf = (durations: Record<string, number>): number => {
  const paths = Object.keys(durations).filter((key) => key.endsWith('.ts'));
  return secondsOfFirstLevel(paths.map(parseTestFile), durations) - secondsOfFirstLevel([], {});
};

test('three workers share the files of a stage, but not its longest one', () => {
  const files = Object.fromEntries([...'abcdef'].map((name) => [`${name}.leases.test.ts`, 10]));
  expect(secondsOf(files)).toBe(20);
  expect(secondsOf({ ...files, 'long.leases.test.ts': 100 })).toBe(100);
});

test('the first level adds up its checks, its serial files and the files that it repeats', () => {
  const durations = {
    install: 1,
    lint: 2,
    'a.serial.test.ts': 10,
    'b.serial.test.ts': 20,
    'c.front.process.test.ts': 100,
    'repeated.front.test.ts': 4,
    'd.serial.full.test.ts': 1_000,
    'e.serial.release.test.ts': 10_000,
  };
  expect(secondsOf(durations)).toBe(141);
});

test('a run records only what has passed in its own stage, and drops the files that are gone', () => {
  const paths = ['failed.leases', 'skipped.leases', 'new.front.leases', 'not-run.serial', 'quick', 'slow'];
  const [failed, skipped, fresh, notRun, quick, slow] = paths.map((name) => `${name}.test.ts`);
  const old = { lint: 9, [failed]: 9, [skipped]: 9, [notRun]: 9, [quick]: 9, 'gone.leases.test.ts': 9 };
  const leases = [
    { ...passed(failed, 1), failed: 1 },
    { ...passed(skipped, 1), passed: 0 },
    passed(fresh, 1_234),
  ];
  const results = [
    { name: 'types', ms: 5_000, failure: undefined, files: [] },
    { name: 'lint', ms: 1_000, failure: 'it ended with 1', files: [] },
    { name: 'test', ms: 3_000, failure: undefined, files: [passed(quick, 100), passed(slow, 2_000)] },
    { name: 'leases', ms: 2_000, failure: 'it ended with 1', files: leases },
    { name: 'node-front', ms: 7_000, failure: undefined, files: [passed(fresh, 7_000)] },
  ];
  const all = [failed, skipped, fresh, notRun, quick, slow].map(parseTestFile);
  expect(withResults(old, results, all)).toEqual({
    types: 5,
    lint: 9,
    [failed]: 9,
    [skipped]: 9,
    [fresh]: 1.2,
    [notRun]: 9,
    [slow]: 2,
  });
});
