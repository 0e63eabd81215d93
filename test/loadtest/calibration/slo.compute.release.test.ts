/**
 * Compares what `holdfast slo` reports with what a scripted server counted. HOLDFAST_CALIBRATION_RUNS sets the number
 * of drawn cases.
 */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Command } from 'commander';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { runProfiles } from '../../../loadtest/commands/slo-runs.ts';
import { mergeOutcomes } from '../../../loadtest/merge/outcomes.ts';
import { parseFlags } from '../../../loadtest/shared-flags.ts';
import { addSloFlags, type SloFlags } from '../../../loadtest/slo/flags.ts';
import { outcomeOf } from '../../../loadtest/slo/outcome.ts';
import { planOf } from '../../../loadtest/slo/plan.ts';
import { summaryOf, verdictText } from '../../../loadtest/slo/words.ts';
import { useFolder } from '../../folder.ts';
import { EPOCH, inVirtualTime, type Period, type Script, ScriptedServer } from './scripted-server.ts';
import { type Cycle, percentileOf, truthOf, workloadOf } from './truth.ts';

const SECONDS = 4;
const WARMUP_SECONDS = 1;
const START = EPOCH + 3_000;
const TARGETS = { achieved: 0.88, errorRate: 0.02, p95Ms: 150 };
const PLAIN: Cycle = { holdMs: 0, renews: false, reads: 0, expectsHeld: false };
const folder = useFolder();

interface Case {
  readonly cycle: Cycle;
  readonly rate: number;
  readonly runs: number;
  readonly drivers: number;
  readonly script: Script;
}

/** The measured time of a run, or a part of it. The timetable has a pause of 15 s. */
function during(run: number, fromMs = 0, toMs = 1000 * SECONDS): Period {
  const from = START + 1000 * (run * (WARMUP_SECONDS + SECONDS + 15) + WARMUP_SECONDS);
  return { from: from + fromMs, to: from + toMs };
}

function write(name: string, content: object): string {
  writeFileSync(join(folder, name), JSON.stringify(content));
  return join(folder, name);
}

async function measure({ cycle, rate, runs, drivers, script }: Case) {
  write('workload.yaml', workloadOf(cycle));
  const config = write('slo.yaml', {
    ...{ seconds: SECONDS, warmupSeconds: WARMUP_SECONDS, runs },
    profiles: {
      drawn: { about: '', workload: 'workload.yaml', rate, names: 2_048, sockets: 2, targets: TARGETS },
    },
  });
  const args = `--url http://127.0.0.1:1 --no-metrics --config ${config} --drivers ${drivers} --start-at ${START / 1000}`;
  const runDriver = async (_: unknown, i: number): Promise<string> => {
    const flags = parseFlags<SloFlags>(addSloFlags(new Command()), args.split(' '));
    const plan = planOf(flags);
    const profiles = await runProfiles(plan, flags, new AbortController().signal);
    const facts = { startedAt: '', endedAt: '', isInterrupted: false, machine: [], versions: {} as never };
    const driver = { id: String(i), of: drivers };
    return write(`${i}.json`, outcomeOf({ ...plan, ...facts, profiles, target: 'scripted', driver }));
  };
  const server = new ScriptedServer(script);
  const { value } = await inVirtualTime(server, () =>
    Promise.all(Array.from({ length: drivers }, runDriver)),
  );
  expect(server.held).toBe(0);
  const outcome = mergeOutcomes(value);
  const measured = Array.from({ length: runs }, (_, run) => during(run));
  return { outcome, truth: truthOf(server.log, cycle, measured) };
}

/** Returns the verdict, once it has been checked against the server's count. */
async function calibrate(given: Case) {
  const { outcome, truth } = await measure(given);
  const [verdict] = outcome.verdicts;
  const [word] = verdictText(verdict, false).split(' ');
  const text = summaryOf(outcome);
  const asked = given.rate * SECONDS * given.runs;
  const delivered = truth.due / asked;
  const share = truth.inTime / (asked - truth.excused);
  const errorRate = truth.failed / truth.due;
  // The two sides round time differently, so values very near a bound may fall either way.
  const p95 = [percentileOf(truth, 0.945), percentileOf(truth, 0.955) + 2];
  const isMissed = share < TARGETS.achieved - 0.02 || errorRate > TARGETS.errorRate + 0.002 || p95[0] > 150;
  const isMet = share > TARGETS.achieved + 0.02 && errorRate < TARGETS.errorRate / 2 && p95[1] < 150;
  if (delivered < 0.97) expect(word, text).not.toBe('met');
  if (delivered < 0.97 && truth.failed === 0) expect(word, text).toBe('inconclusive');
  if (isMissed) expect(word, text).not.toBe('met');
  if (Math.abs(delivered - 1) < 0.005 && given.cycle.holdMs * 2 <= 1000 * WARMUP_SECONDS) {
    if (isMissed || isMet) expect(word, text).toBe(isMet ? 'met' : 'MISSED');
    const reported = verdict.checks.find(({ target }) => target === 'achieved')!.measured!;
    expect(Math.abs(reported - share), text).toBeLessThan(0.02);
  }
  expect(outcome.passed).toBe(word === 'met');
  const figures = verdict.figures!;
  expect(Math.abs(figures.achieved * SECONDS * given.runs - truth.inTime)).toBeLessThan(0.01 * asked);
  for (const percent of [50, 95, 99] as const) {
    expect(figures[`p${percent}Ms`], text).toBeGreaterThanOrEqual(percentileOf(truth, percent / 100 - 0.005));
    expect(figures[`p${percent}Ms`], text).toBeLessThan(
      1.002 * percentileOf(truth, percent / 100 + 0.005) + 2,
    );
  }
  return { word, text };
}

const USUAL: Case = { cycle: PLAIN, rate: 400, runs: 3, drivers: 1, script: { latencyMs: 3 } };

test('an outage in one of three runs is a miss, and that run is pointed out', async () => {
  const { word, text } = await calibrate({ ...USUAL, script: { latencyMs: 3, stalls: [during(1, 500)] } });
  expect(word).toBe('MISSED');
  expect(text).toMatch(/run 2 differs/);
});

test('locks that are held for longer than a run make it inconclusive', async () => {
  const { word, text } = await calibrate({ ...USUAL, runs: 1, cycle: { ...PLAIN, holdMs: 15_000 } });
  expect(word).toBe('inconclusive');
  expect(text).toMatch(/sent 200 of the 400 ops\/s.*warm-up/s);
});

test.each([10, 400])('a healthy server meets the targets at %i ops/s', async (rate) => {
  expect((await calibrate({ ...USUAL, rate, runs: 1 })).word).toBe('met');
});

const period = fc
  .record({ run: fc.nat(2), fromMs: fc.nat(3_900), ms: fc.constantFrom(100, 400, 1_500, 4_000) })
  .map(({ run, fromMs, ms }) => during(run, fromMs, fromMs + ms));
const rejection = fc
  .tuple(period, fc.constantFrom('overloaded' as const, 'lock_held' as const), fc.constantFrom(2, 7, 50))
  .map(([when, code, every]) => ({ ...when, code, every }));
const cases = fc.record<Case>({
  cycle: fc.record({
    holdMs: fc.constantFrom(0, 20, 300, 2_500, 15_000),
    renews: fc.boolean(),
    reads: fc.constantFrom(0, 0.3, 0.8),
    expectsHeld: fc.boolean(),
  }),
  rate: fc.integer({ min: 320, max: 600 }),
  runs: fc.integer({ min: 1, max: 3 }),
  drivers: fc.integer({ min: 1, max: 3 }),
  script: fc.record({
    latencyMs: fc.integer({ min: 1, max: 20 }),
    slowMs: fc.constantFrom(20, 60, 250),
    stalls: fc.array(period, { maxLength: 1 }),
    rejections: fc.array(rejection, { maxLength: 2 }),
  }),
});

test('if every second acquire is rejected as expected, the verdict names three quarters of the rate', async () => {
  const rejections = [{ from: 0, to: Infinity, code: 'lock_held', every: 2 } as const];
  const cycle = { ...PLAIN, expectsHeld: true };
  const { text } = await calibrate({ ...USUAL, runs: 1, cycle, script: { latencyMs: 3, rejections } });
  expect(text).toMatch(/ met at (29|30)\d of 400 ops\/s$/m);
});

test("the rate, the percentiles and the verdict agree with the server's own count", async () => {
  const numRuns = Number(process.env['HOLDFAST_CALIBRATION_RUNS'] ?? 10);
  await fc.assert(
    fc.property(cases, async (drawn) => void (await calibrate(drawn))),
    { numRuns, endOnFailure: true },
  );
});
