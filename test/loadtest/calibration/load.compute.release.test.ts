/**
 * Compares what `holdfast load` reports with what a scripted server counted. HOLDFAST_CALIBRATION_RUNS sets the number
 * of drawn cases.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { beforeAll, describe, expect, test, vi } from 'vitest';
import { runLoad } from '../../../loadtest/commands/load.ts';
import { readFlags } from '../../../loadtest/options.ts';
import { useFolder } from '../../folder.ts';
import { EPOCH, inVirtualTime, type Script, ScriptedServer } from './scripted-server.ts';
import { percentileOf, truthOf, workloadOf } from './truth.ts';

const START = EPOCH + 3_000;
const FAST = { latencyMs: 2 };
const folder = useFolder();
let signalHandlers: (() => void)[] = [];

beforeAll(() => {
  vi.spyOn(process, 'on').mockImplementation((event, handler) => {
    if (event === 'SIGINT') signalHandlers.push(handler as () => void);
    return process;
  });
});

interface Options {
  readonly workload?: object;
  readonly script?: Script;
  readonly drivers?: number;
  readonly startAt?: number;
  /** When the last driver gets a Ctrl-C. */
  readonly stopAt?: number;
}

/** Runs the drivers, and merges their results if there are several. */
async function load(
  flags: string,
  { workload, script = FAST, drivers = 1, startAt = START, stopAt }: Options = {},
) {
  const file = (name: unknown): string => join(folder, `${String(name)}.json`);
  writeFileSync(file('workload'), JSON.stringify({ about: '', ...workload }));
  const common = `--url http://127.0.0.1:1 --no-metrics --sockets 2 --drivers ${drivers} --start-at ${startAt / 1000}`;
  const args = `${common} ${workload ? `--workload ${file('workload')} ` : ''}${flags}`.split(' ');
  const files = Array.from({ length: drivers }, (_, i) => file(i));
  const server = new ScriptedServer(script);
  signalHandlers = [];
  const { value: code, output } = await inVirtualTime(server, async () => {
    if (stopAt) setTimeout(() => signalHandlers.at(-1)!(), stopAt - EPOCH);
    const codes = await Promise.all(files.map((json) => runLoad(readFlags([...args, '--json', json]))));
    return drivers === 1 ? codes[0] : runLoad(readFlags(['--merge', ...files, '--json', files[0]]));
  });
  const result = JSON.parse(readFileSync(files[0], 'utf8'));
  const text = output.replace(/^ *-?\d+ s {2}sent.*\n/gm, '');
  return { code, text, result, status: result.verdict?.status, log: server.log, held: server.held };
}

/** The ops that are due in 6 s, as multiples of the rate. */
const SCHEDULES = { steady: 6, ramp: 3.3, peak: 10 };

test("for any schedule, the rate, the P95 and the verdict agree with the server's own count", async () => {
  const measured = { from: START + 1_000, to: START + 7_000 };
  const period = fc
    .tuple(fc.nat(5_000), fc.constantFrom(30, 1_000, 3_000))
    .map(([at, ms]) => ({ from: measured.from + at, to: measured.from + at + ms }));
  const drawn = fc.record({
    profile: fc.constantFrom(...(Object.keys(SCHEDULES) as (keyof typeof SCHEDULES)[])),
    rate: fc.integer({ min: 400, max: 700 }),
    drivers: fc.integer({ min: 1, max: 3 }),
    cycle: fc.record({
      holdMs: fc.constantFrom(0, 10, 4_000),
      renews: fc.boolean(),
      reads: fc.constantFrom(0, 0.5),
      expectsHeld: fc.boolean(),
    }),
    stalls: fc.array(period, { maxLength: 1 }),
    rejections: fc.array(period, { maxLength: 1 }),
  });
  const property = fc.property(drawn, async ({ profile, rate, drivers, cycle, stalls, rejections }) => {
    const script = {
      ...FAST,
      stalls,
      rejections: rejections.map((when) => ({ ...when, code: 'lock_held' as const, every: 3 })),
    };
    const flags = `--profile ${profile} --rate ${rate} --seconds 6 --warmup 1 --names 4096 --p95 100 --achieved 0.9`;
    const { status, result, log, text } = await load(flags, { workload: workloadOf(cycle), script, drivers });
    const truth = truthOf(log, cycle, [measured]);
    const asked = rate * SCHEDULES[profile];
    const share = truth.inTime / (asked - truth.excused);
    const [p95Least, p95Most] = [percentileOf(truth, 0.94), 1.002 * percentileOf(truth, 0.96) + 2];
    expect(Math.abs(result.achieved * 6 - truth.inTime)).toBeLessThan(0.01 * asked);
    expect(result.latency.p95Ms).toBeGreaterThanOrEqual(p95Least);
    expect(result.latency.p95Ms).toBeLessThan(p95Most);
    if (cycle.holdMs > 1_000) expect(status, text).toBe('inconclusive');
    else if (share < 0.88 || p95Least > 100 || truth.failed > 0) expect(status, text).toBe('missed');
    else if (share > 0.92 && p95Most < 100) expect(status, text).toBe('met');
  });
  const numRuns = Number(process.env['HOLDFAST_CALIBRATION_RUNS'] ?? 8);
  await fc.assert(property, { numRuns, endOnFailure: true });
});

test('a rate of 10 ops/s is delivered', async () => {
  const { code, status, result } = await load('--rate 10 --seconds 5 --names 64');
  expect([code, status, result.answered]).toEqual([0, 'met', 50]);
});

test('a run that measured nothing fails', async () => {
  const { code, status, text } = await load('--rate 10 --seconds 5 --names 64 --ops-per-frame 64');
  expect([code, status]).toEqual([1, 'inconclusive']);
  expect(text).toMatch(/warning: the result may be inconclusive.*no op was measured/s);
});

test('rejections are named as what they are', async () => {
  const rejections = [{ from: 0, to: Infinity, code: 'forbidden', every: 1 } as const];
  const { code, text } = await load('--rate 100 --seconds 1 --names 64', { script: { ...FAST, rejections } });
  expect([code, text]).toEqual([1, expect.stringMatching(/rejected: \d+ with forbidden.*right "lock"/)]);
  expect(text).not.toContain('the limit');
});

test('too few names are inconclusive, however loose the objective', async () => {
  const { status, text } = await load(
    '--rate 200 --hold 1000 --seconds 4 --names 50 --achieved 0.1 --p95 9000',
  );
  expect([status, text]).toEqual(['inconclusive', expect.stringContaining('allow only 100 ops/s')]);
});

test('a kind of op that is missing makes a run inconclusive, also if the rate is nearly right', async () => {
  const mix = [
    { weight: 995, cycle: ['get'] },
    { weight: 5, cycle: ['acquire', { hold: 9_000 }, 'release'] },
  ];
  const { status, text } = await load('--rate 2000 --seconds 3 --names 512', { workload: { mix } });
  expect([status, text]).toEqual(['inconclusive', expect.stringContaining('0 ops of the kind "release"')]);
});

test.each([
  ['--rate 100', 1],
  ['--rate 100', 2],
  ['--in-flight 4', 2],
])('%s with %i drivers is inconclusive if one is stopped', async (flags, drivers) => {
  const { code, status, text } = await load(`${flags} --seconds 2 --warmup 0 --names 64`, {
    drivers,
    stopAt: START + 1_000,
  });
  expect([code, status, text]).toEqual([
    0,
    'inconclusive',
    expect.stringContaining('stopped after 1 of 2 s'),
  ]);
});

test('a closed loop exceeds neither its ops in flight nor a given rate', async () => {
  const free = await load('--in-flight 4 --seconds 1 --warmup 0 --names 256', { script: { latencyMs: 10 } });
  expect(free.result.offered).toBeLessThanOrEqual(400);
  expect(free.status).toBe('met');
  const capped = await load('--in-flight 4 --rate 80 --seconds 1 --warmup 0 --names 256');
  expect(capped.result.offered).toBe(80);
});

describe('steps', () => {
  const STEPS = '--profile step --from 50 --to 150 --steps 3 --seconds 12 --warmup 0 --names 1024';
  const heldOf = ({ steps }: any): boolean[] => steps.map(({ held }: any) => held);

  test.each([1, 2])('an idle server sustains low rates from %i drivers', async (drivers) => {
    const { status, result } = await load(STEPS, { drivers });
    expect([status, result.knee]).toEqual(['met', 150]);
  });

  test.each([1, 2])('the knee is below the step with a stall, with %i drivers', async (drivers) => {
    const stalls = [{ from: START + 6_000, to: START + 9_000 }];
    const { status, result } = await load(STEPS, { drivers, script: { ...FAST, stalls } });
    expect([status, result.knee, heldOf(result)]).toEqual(['missed', 50, [true, false]]);
  });

  test('a step is judged once its hold times have passed', async () => {
    expect((await load(`${STEPS} --hold 1900`)).result.knee).toBe(150);
  });

  test.each([{}, { expect: ['lock_held'] }])(
    'a hold that outlasts the steps is inconclusive: %j',
    async (more) => {
      const workload = { ...more, cycle: ['acquire', { hold: 20_000 }, 'release'] };
      const { status, result, text } = await load(`${STEPS} --achieved 0.1`, { workload });
      expect([status, result.knee]).toEqual(['inconclusive', 0]);
      expect(text).not.toContain('not sustained');
    },
  );
});

describe.each([
  ['the fast engine', []],
  ['the general engine', ['lock_held']],
])('a setup in %s', (_, expected) => {
  const held = { before: ['acquire'], cycle: ['renew'], after: ['release'] };
  const workload = { ...held, expect: expected, ttlMs: 6_000 };

  test('obeys the rate, and keeps its locks alive until the start', async () => {
    const startAt = EPOCH + 20_000;
    const { status, log, held } = await load('--rate 100 --names 200 --seconds 2', { workload, startAt });
    expect([status, held]).toEqual(['met', 0]);
    const times = log.filter(({ receivedAt }) => receivedAt < startAt).map(({ receivedAt }) => receivedAt);
    expect(Math.min(...times.slice(110).map((at, i) => at - times[i]))).toBeGreaterThan(1_000);
  });

  test('ends at Ctrl-C, and releases what it has acquired', async () => {
    const options = { workload, startAt: EPOCH + 60_000, stopAt: EPOCH + 500 };
    const { code, log, held } = await load('--rate 100 --names 200 --seconds 2', options);
    expect([code, held]).toEqual([0, 0]);
    expect(log.length).toBeLessThan(2 * 60);
  });

  test('fails at its first rejection', async () => {
    const rejections = [{ from: 0, to: Infinity, code: 'forbidden', every: 5 } as const];
    const failed = load('--rate 100 --names 200', { workload, script: { ...FAST, rejections } });
    await expect(failed).rejects.toThrow('setup failed: forbidden');
  });

  test('runs for every part of a mix', async () => {
    const mix = [
      { weight: 1, cycle: ['get'] },
      { weight: 1, ...held },
    ];
    const { status, result } = await load('--rate 200 --names 64 --seconds 2', {
      workload: { mix, expect: expected },
    });
    expect([status, result.byOp.renew.count]).toEqual(['met', expect.closeTo(200, -1)]);
  });
});
