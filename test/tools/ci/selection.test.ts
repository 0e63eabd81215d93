import { expect, test } from 'vitest';
import { readDurations } from '../../../tools/ci/durations.ts';
import { parseTestFile } from '../../../tools/ci/file-name.ts';
import { runSelection, slowdownOf } from '../../../tools/ci/run-selection.ts';
import { selectFiles } from '../../../tools/ci/selection.ts';
import { summaryOf } from '../../../tools/ci/summary.ts';
import { listTestFiles } from '../../../tools/ci/test-files.ts';

const all = listTestFiles();
const nameOf = ({ path }: { path: string }) => path.replace(/^test\//, '').replace(/\..*/, '');

function select(...commits: string[][]) {
  const { required, wanted } = selectFiles(commits, all, readDurations());
  return { required: required.map(nameOf), wanted: wanted.map(nameOf) };
}

test.each([
  ['clients/python/src/holdfast/lock.py', ['conformance/packages']],
  ['clients/go/lock.go', ['conformance/packages']],
  ['clients/java/pom.xml', ['conformance/java']],
  ['src/lock/queue.ts', ['e2e/chaos/processes', 'sim/kept/kept']],
  ['src/console/main.tsx', []],
])('a change of %s requires %j, also in an old commit', (path, required) => {
  const selected = select(['README.md'], [path]);
  expect(selected.required).toEqual(required);
  expect(selected.wanted.filter((name) => required.includes(name))).toEqual([]);
});

test('the newest commit comes first, and in it the test files that it has changed', () => {
  const leak = all.find((file) => nameOf(file) === 'e2e/leak')!.path;
  const { wanted } = select(['spec/commits.qnt'], ['src/console/main.tsx', leak], ['spec/sessions.qnt']);
  expect(wanted.slice(0, 2)).toEqual(['proofs/quint', 'e2e/leak']);
  expect(new Set(wanted.slice(2).map((name) => name.slice(0, 11)))).toEqual(new Set(['e2e/console']));
});

test('a fixture selects the nearest tests', () => {
  const { wanted } = select(['test/e2e/releases/stored/abc/data.json']);
  expect(wanted).toContain('e2e/releases/stored-older');
  expect(wanted.filter((name) => !name.startsWith('e2e/releases/'))).toEqual([]);
  expect(select(['test/folder.ts', 'LICENSE']).wanted).toEqual([]);
});

/** Each file is recorded with 100 s. The machine runs one file at a time, in virtual time. */
async function play({
  required = [] as string[],
  wanted = [] as string[],
  seconds = 0,
  slowdown = 1,
  realSeconds = 100,
  installSeconds = 0,
  failing = '',
}) {
  const fileOf = (name: string) => parseTestFile(`${name}.serial.full.test.ts`);
  const selection = { required: required.map(fileOf), wanted: wanted.map(fileOf) };
  const durations = Object.fromEntries(
    [...selection.required, ...selection.wanted].map(({ path }) => [
      path,
      path.startsWith('long') ? 900 : 100,
    ]),
  );
  let now = 0;
  const outcome = await runSelection(selection, durations, {
    secondsLeft: () => seconds - now,
    slowdown,
    provide: async (files) => void (now += files.length > 0 ? installSeconds : 0),
    async run(files, limit = Infinity) {
      const ended = files.filter((_, index) => (index + 1) * realSeconds <= limit);
      now += Math.min(limit, files.length * realSeconds);
      return {
        failure: ended.some((file) => nameOf(file) === failing) ? 'it failed' : undefined,
        files: ended.map(({ path }) => ({ path, ms: realSeconds * 1_000, passed: 1, failed: 0, skipped: 0 })),
      };
    },
  });
  const leftOut = outcome.leftOut!.map((path) => nameOf({ path }));
  return { outcome, durations, now, ran: outcome.files.map(nameOf), leftOut };
}

test('a file that is too long makes room for later ones, and the summary has the command that runs it', async () => {
  const { ran, outcome } = await play({ wanted: ['a', 'long', 'b', 'c'], seconds: 250 });
  expect(ran).toEqual(['a', 'b']);
  const lines = summaryOf([{ name: 'stage', ms: 0, ...outcome }]).split('\n');
  expect(lines.slice(-4)).toEqual([
    'npm run ci:full -- --only \\',
    '  long.serial.full.test.ts \\',
    '  c.serial.full.test.ts',
    '2 passed, 0 failed, 0 skipped',
  ]);
});

test('required files run when the time is over, and their failure counts', async () => {
  const played = await play({ required: ['a', 'b'], wanted: ['c'], seconds: -1, failing: 'a' });
  expect(played).toMatchObject({ ran: ['a', 'b'], leftOut: ['c'], outcome: { failure: 'it failed' } });
});

test.each([
  ['a machine that is known to be slow', { slowdown: 2, realSeconds: 200 }, 400],
  ['a machine that becomes slow', { realSeconds: 200 }, 500],
  ['a long installation', { installSeconds: 250 }, 450],
])('the run ends in time with %s', async (_, machine, now) => {
  const played = await play({ wanted: ['a', 'b', 'c', 'd'], seconds: 500, ...machine });
  expect(played).toMatchObject({ now, ran: ['a', 'b'], leftOut: ['c', 'd'] });
});

test('the slowdown compares the times of a run with the recorded ones', async () => {
  const { outcome, durations } = await play({ wanted: ['a', 'b'], seconds: 900, realSeconds: 150 });
  expect(slowdownOf([outcome], durations)).toBe(1.5);
  expect(slowdownOf([], durations)).toBe(1);
});
