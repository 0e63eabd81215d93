/** Runs the real vitest on small test files, and checks what CI makes of their results. */
import { spawnSync } from 'node:child_process';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import { expect, test } from 'vitest';
import { useFolder } from '../../folder.ts';
import { until } from '../../../harness/patience.ts';
import { ROOT } from '../../../harness/servers/holdfast.ts';
import { type Outcome, runTests } from '../../../tools/ci/run-stage.ts';
import { summaryOf } from '../../../tools/ci/summary.ts';
import { VITEST } from '../../../tools/ci/test-files.ts';

const folder = useFolder();

/** The files run in the order of their names. Their output is dropped, because it shows deliberate failures. */
function runFiles(name: string, files: Record<string, string>, flags: string[] = []): Promise<Outcome> {
  const root = join(folder, name);
  mkdirSync(root);
  for (const [file, code] of Object.entries(files)) writeFileSync(join(root, `${file}.test.js`), code);
  const vitest = [process.execPath, VITEST, 'run', '--globals', '--maxWorkers=1', `--root=${root}`, ...flags];
  const paths = Object.keys(files).map((file) => relative(ROOT, join(root, `${file}.test.js`)));
  return runTests(['sh', '-c', 'exec "$@" >/dev/null 2>&1', 'sh', ...vitest], paths, {}, 120_000);
}

function totalsOf(outcome: Outcome): string | undefined {
  return summaryOf([{ name: 'stage', ms: 0, ...outcome }])
    .split('\n')
    .at(-1);
}

test('tests are counted, a file that does not load counts as one failure, and errors are repeated', async () => {
  const outcome = await runFiles('mixed', {
    mixed: `test.each([1, 2, 3])('a', () => {}); test('b', ({ skip }) => skip()); test('c', () => expect(1).toBe(2));`,
    broken: `throw new Error('broken');`,
  });
  expect(outcome.failure).toBe('it ended with 1');
  expect(totalsOf(outcome)).toBe('3 passed, 2 failed, 1 skipped');
  const summary = summaryOf([{ name: 'stage', ms: 0, ...outcome }]);
  expect(summary).toContain('c: expected 1 to be 2 // Object.is equality (line 1)');
  expect(summary).toContain('(file): broken');
});

test('an endless loop fails its file, and its process is ended', async () => {
  const pidFile = join(folder, 'pid');
  const loop = `test('a', { timeout: 1 }, async () => {
    (await import('node:fs')).writeFileSync(${JSON.stringify(pidFile)}, String(process.pid));
    for (;;);
  });`;
  const outcome = await runFiles('loop', { loop }, ['--hookTimeout=5000']);
  expect(outcome).toMatchObject({ failure: 'it ended with 1', files: [{ passed: 0, failed: 1 }] });
  const ps = ['-o', 'stat=', '-p', readFileSync(pidFile, 'utf8')];
  // In a container, nobody may reap it.
  await until(() => expect(String(spawnSync('ps', ps).stdout).trim()).toMatch(/^$|^Z/));
});

test('a file without a result fails the stage, even if the command succeeds', async () => {
  const outcome = await runTests(['true'], ['test/a.test.ts'], {}, 120_000);
  expect(outcome.failure).toBe('it ended; 1 of its files have no result');
  expect(totalsOf(outcome)).toBe('0 passed, 1 failed, 0 skipped');
});

test('a stage ends at its time limit, which counts as a failure', async () => {
  const outcome = await runTests(['sh', '-c', 'sleep 600'], [], {}, 50);
  expect(outcome.failure).toBe('it did not end within 0.05 s');
  expect(totalsOf(outcome)).toBe('0 passed, 1 failed, 0 skipped');
});

test.each([
  [0, undefined],
  [1, 'a file failed'],
])(
  'a run that is stopped at its limit counts the files that have ended, with %d failures',
  async (failed, failure) => {
    const ended = { path: 'a', ms: 1, passed: 1, failed, skipped: 0 };
    const script = `echo '${JSON.stringify(ended)}' >>"$HOLDFAST_TEST_REPORT"; sleep 600`;
    expect(await runTests(['sh', '-c', script], ['a', 'b'], {}, 5_000, 'stop')).toEqual({
      failure,
      files: [ended],
    });
  },
);

test('the summary has the ten slowest files and the time of each stage, and counts no check as a test', () => {
  const files = Array.from({ length: 12 }, (_, i) => ({
    path: `f${i}`,
    ms: i * 1_000,
    passed: 1,
    failed: 0,
    skipped: 0,
  }));
  const lines = summaryOf([
    { name: 'lint', ms: 2_000, failure: 'it ended with 1', files: [] },
    { name: 'test', ms: 30_000, failure: undefined, files },
  ]).split('\n');
  expect(lines.map((line) => line.trim().replaceAll(/ +/g, ' '))).toEqual([
    '== slowest files',
    ...[11, 10, 9, 8, 7, 6, 5, 4, 3, 2].map((i) => `${i} s f${i} (test)`),
    '== stages',
    '2 s lint FAILED: it ended with 1',
    '30 s test 12 passed, 0 failed, 0 skipped',
    '32 s total',
    '12 passed, 0 failed, 0 skipped',
  ]);
});
