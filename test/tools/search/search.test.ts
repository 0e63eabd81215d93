import { existsSync } from 'node:fs';
import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { temporaryFolder } from '../../../harness/servers/holdfast.ts';
import { until } from '../../../harness/patience.ts';
import { KINDS, PROPERTY_TESTS } from '../../../tools/search/kinds.ts';
import { commandLineOf, runJob } from '../../../tools/search/run-job.ts';
import { type Kind, type Outcome, search } from '../../../tools/search/schedule.ts';

const MINUTE_MS = 60_000;

interface TimedKind extends Kind {
  readonly jobMs: number;
  readonly outcome?: Outcome;
}

const SHORT: TimedKind = { name: 'short', share: 3, jobMs: 7_000 };
const LONG: TimedKind = { name: 'long', share: 1, jobMs: 110_000 };
const LEASES: TimedKind = { name: 'leases', share: 1, jobMs: 50_000, aloneMs: MINUTE_MS };

/** Searches on two cores in virtual time, and records each job. */
async function play(kinds: TimedKind[], minutes: number, signal = new AbortController().signal) {
  const start = performance.now();
  const jobs: { kind: TimedKind; index: number; from: number; to: number }[] = [];
  const searching = search({
    kinds,
    ms: minutes * MINUTE_MS,
    cores: 2,
    signal,
    run: async (kind, { index, stop }) => {
      const from = performance.now() - start;
      const outcome = await new Promise<Outcome>((resolve) => {
        setTimeout(resolve, kind.jobMs, kind.outcome ?? 'passed');
        AbortSignal.any([stop]).addEventListener('abort', () => resolve('unfinished'));
      });
      jobs.push({ kind, index, from, to: performance.now() - start });
      return outcome;
    },
  });
  await vi.runAllTimersAsync();
  const of = (kind: TimedKind) => jobs.filter((job) => job.kind === kind);
  const minutesOf = (kind: TimedKind): number =>
    of(kind).reduce((sum, { from, to }) => sum + to - from, 0) / MINUTE_MS;
  return { counts: await searching, of, minutesOf, endMs: Math.max(...jobs.map(({ to }) => to)) };
}

describe('the schedule', () => {
  beforeEach(() => void vi.useFakeTimers());
  afterEach(() => void vi.useRealTimers());

  test('runs jobs with leases alone for their share, and the others on both cores by theirs until the end', async () => {
    const { counts, of, minutesOf, endMs } = await play([SHORT, LONG, LEASES], 60);
    // Another job would need a minute of the 12.
    expect(of(LEASES).map(({ from }) => from)).toEqual(Array.from({ length: 14 }, (_, i) => i * 50_000));
    expect(Math.min(...[...of(SHORT), ...of(LONG)].map(({ from }) => from))).toBe(14 * 50_000);
    expect(minutesOf(SHORT) + minutesOf(LONG)).toBeCloseTo(2 * (60 - minutesOf(LEASES)));
    expect(minutesOf(SHORT) / minutesOf(LONG)).toBeCloseTo(3, 0);
    expect(endMs).toBe(60 * MINUTE_MS);
    expect(counts.get(SHORT)!.unfinished + counts.get(LONG)!.unfinished).toBe(2);
    expect(new Set(of(SHORT).map(({ index }) => index)).size).toBe(of(SHORT).length);
  });

  test('gives a share that is too short for a job with leases to the others', async () => {
    const { counts, minutesOf } = await play([SHORT, LEASES], 3);
    expect(counts.get(LEASES)).toEqual({ passed: 0, failed: 0, unfinished: 0 });
    expect(minutesOf(SHORT)).toBe(6);
  });

  test('goes on after a failure', async () => {
    const failing: TimedKind = { ...LEASES, outcome: 'failed' };
    expect((await play([failing], 3)).counts.get(failing)).toEqual({ passed: 0, failed: 3, unfinished: 0 });
  });

  test('ends at an interrupt', async () => {
    const interrupt = new AbortController();
    setTimeout(() => interrupt.abort(), 70_000);
    const { counts, endMs } = await play([SHORT, LEASES], 60, interrupt.signal);
    expect([endMs, counts.get(LEASES)]).toEqual([70_000, { passed: 1, failed: 0, unfinished: 1 }]);
  });
});

describe('a job', () => {
  test('has its variables, and fails by its exit code', async () => {
    const run = (code: number) =>
      runJob({ env: { SEED: 7 }, command: `sh -c 'echo $SEED; exit ${code}'` }, new AbortController().signal);
    expect(await run(0)).toEqual({ outcome: 'passed', output: '7\n' });
    expect(await run(1)).toEqual({ outcome: 'failed', output: '7\n' });
  });

  test('is stopped with the processes that it has started', async () => {
    const { path, remove } = await temporaryFolder();
    onTestFinished(remove);
    const stop = new AbortController();
    // The job ends only when nothing has its output open.
    const running = runJob({ command: `sleep 600 & touch '${path}/started'; wait` }, stop.signal);
    await until(() => existsSync(`${path}/started`));
    stop.abort();
    expect((await running).outcome).toBe('unfinished');
  });

  test.each(KINDS)(
    'of the kind $name differs from the one before, and from that of another search',
    (kind) => {
      const lineOf = (first: number, index: number) => commandLineOf(kind.job(first, index, 10 * MINUTE_MS));
      expect(new Set([lineOf(100, 0), lineOf(100, 1), lineOf(5_000, 0)]).size).toBe(3);
    },
  );

  test('of property tests has files to choose from', () => {
    expect(PROPERTY_TESTS).toContain('test/api/transports/http/unfinished-body.test.ts');
  });
});
