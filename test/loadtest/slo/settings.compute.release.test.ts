import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeAll, describe, expect, test } from 'vitest';
import { parse } from 'yaml';
import { parseSloConfig, readSloConfig } from '../../../loadtest/slo/config.ts';
import { planOf as planOfFlags, type Plan } from '../../../loadtest/slo/plan.ts';
import { addSloFlags } from '../../../loadtest/slo/flags.ts';
import { parseFlags } from '../../../loadtest/shared-flags.ts';
import { Command } from 'commander';
import { readOutcome } from '../../../loadtest/slo/outcome.ts';
import { readWorkload } from '../../../loadtest/workload.ts';
import { ROOT } from '../../../harness/servers/holdfast.ts';
import { useFolder } from '../../folder.ts';

const FILE = join(ROOT, 'loadtest', 'slo.yaml');
const SMALL = `
seconds: 20
warmupSeconds: 3
runs: 5
targets: { achieved: 0.99 }
quick: { rate: 4000, seconds: 1, warmupSeconds: 0.5, sockets: 4, names: 100, clients: 10 }
profiles:
  one: { about: a, workload: acquire-release, rate: 9000, targets: { p50Ms: 2 } }
  two: { about: b, workload: get, rate: 1000, seconds: 5, clients: 50, targets: { achieved: 0.5 } }
`;

const folder = useFolder();
const file = join(folder, 'slo.yaml');
beforeAll(async () => {
  await writeFile(file, SMALL);
});

function planOf(...args: string[]): Plan {
  return readPlan('--config', file, ...args);
}

function readPlan(...args: string[]): Plan {
  return planOfFlags(parseFlags(addSloFlags(new Command()), args));
}

test('by default the gate checks the seven service levels', () => {
  const { profiles, runs, members } = planOf('--config', FILE);
  const all = { achieved: 0.99, errorRate: 0.0001 };
  expect(profiles.map(({ name, rate, targets }) => [name, rate, targets])).toEqual([
    ['steady', 66_667, { ...all, p50Ms: 7, p95Ms: 25 }],
    ['busy', 200_000, { ...all, p50Ms: 10, p95Ms: 50 }],
    ['peak', 600_000, { ...all, p95Ms: 50 }],
    ['mixed', 600_000, { ...all, p95Ms: 50 }],
    ['cached-cluster', 1_000, { ...all, cachedP50Ms: 1, cacheHits: 0.8 }],
    ['production', 66_667, { ...all, p50Ms: 7, p95Ms: 25, auditLagMs: 3_000 }],
    ['cluster', 66_667, { ...all, p50Ms: 7, p95Ms: 25 }],
  ]);
  expect(members).toBe(1);
  // Leave three of the ten minutes for starting servers and draining overloaded runs.
  const loads = profiles.map(
    ({ seconds, warmupSeconds, ceiling }) => (seconds + warmupSeconds) * (runs + (ceiling ? 1 : 0)),
  );
  expect(loads.reduce((sum, seconds) => sum + seconds)).toBeLessThanOrEqual(420);
});

test('--only accepts stretch profiles, and --stretch runs all profiles', () => {
  expect(planOf('--config', FILE, '--only', 'summit,steady').profiles).toMatchObject([
    { name: 'steady', targets: { p95Ms: 25, errorRate: 0.0001 } },
    { name: 'summit', targets: { p95Ms: 25, errorRate: 0 } },
  ]);
  expect(planOf('--config', FILE, '--stretch').profiles.map(({ name }) => name)).toEqual([
    ...['steady', 'busy', 'peak', 'mixed', 'cached-cluster', 'production', 'cluster', 'cluster-direct'],
    ...['kafka', 'summit', 'renew', 'reads', 'contended', 'hot', 'small', 'sockets', 'cached'],
    'rollout',
  ]);
});

test('--stretch has the tighter targets and longer runs', () => {
  const { profiles, runs } = readSloConfig(FILE, true);
  const byName = new Map(profiles.map((profile) => [profile.name, profile]));
  expect(runs).toBe(5);
  for (const profile of profiles) {
    expect(profile.seconds).toBeGreaterThanOrEqual(20);
    expect(profile.targets, profile.name).toMatchObject({ achieved: 0.99, errorRate: 0 });
    expect(readWorkload(profile.workload).name).toBe(profile.workload);
  }
  expect(byName.get('steady')).toMatchObject({
    rate: 66_667,
    targets: { p50Ms: 2.5, p95Ms: 6, overCeilingP50Ms: 1 },
  });
  const p95 = {
    peak: [600_000, 16],
    summit: [1e6, 25],
    renew: [1e6, 12],
    reads: [1e6, 12],
    small: [66_667, 12],
  };
  for (const [name, [rate, p95Ms]] of Object.entries(p95)) {
    expect(byName.get(name), name).toMatchObject({ rate, targets: { p95Ms } });
  }
  expect(byName.get('small')).toMatchObject({ opsPerFrame: 1 });
  expect(byName.get('mixed')).toMatchObject({ rate: 600_000, workload: 'mixed-80-20' });
  expect(byName.get('contended')).toMatchObject({ workload: 'waiters' });
  expect(byName.get('cached')).toMatchObject({ workload: 'cached', spin: true, targets: { p50Ms: 0.5 } });
});

describe('a file', () => {
  const changed = (change: (content: any) => void): unknown => {
    const content: unknown = parse(SMALL);
    change(content);
    return content;
  };

  test.each<[string, (content: any) => void]>([
    ['f: profiles.one.rate is 0; allowed: a number above 0', (c) => (c.profiles.one.rate = 0)],
    [
      'f: profiles.one.speed is not a setting; allowed: about, workload, rate',
      (c) => (c.profiles.one.speed = 1),
    ],
    [
      'f: profiles.one.targets.p50 is not a setting; allowed: achieved, errorRate',
      (c) => (c.profiles.one.targets = { p50: 1 }),
    ],
    [
      'f: profiles.one.targets.p95Ms is -1; allowed: a number above 0',
      (c) => (c.profiles.one.targets.p95Ms = -1),
    ],
    ['f: targets.achieved is 99; allowed: a number from 0 to 1', (c) => (c.targets.achieved = 99)],
    ['f: profiles is {}; allowed: at least one profile', (c) => (c.profiles = {})],
    ['f: profiles.one.ceiling is', (c) => (c.profiles.one.targets.overCeilingP50Ms = 1)],
    ['f: profiles.two.ceiling is', (c) => (c.profiles.two.stretchTargets = { overCeilingP50Ms: 1 })],
    [
      'f: profiles.one.servers is 3; allowed: 1, where secured',
      (c) => Object.assign(c.profiles.one, { servers: 3, secured: true }),
    ],
    ['f: runs is missing; allowed: a whole number above 0', (c) => delete c.runs],
    ['f: one is measured for less than a second', (c) => (c.profiles.one.seconds = 0.5)],
  ])('that is invalid is rejected: %s', (message, change) => {
    expect(() => parseSloConfig(changed(change), 'f')).toThrow(message);
  });

  test('needs no quick section', () => {
    expect(
      parseSloConfig(
        changed((c) => delete c.quick),
        'f',
      ).quick,
    ).toMatchObject({ rate: 4_000, seconds: 1 });
  });

  test('supplies defaults for its profiles', () => {
    const [one, two] = parseSloConfig(parse(SMALL), 'f').profiles;
    expect(one).toMatchObject({
      seconds: 20,
      warmupSeconds: 3,
      ceiling: false,
      targets: { achieved: 0.99, p50Ms: 2 },
    });
    expect(two).toMatchObject({ seconds: 5, targets: { achieved: 0.5 } });
  });
});

describe('the command line', () => {
  test('overrides the file', () => {
    expect(planOf()).toMatchObject({ runs: 5, isQuick: false, out: join(ROOT, 'reports', 'slo') });
    expect(readPlan().config).toBe('loadtest/slo.yaml');
    const plan = planOf('--only', 'two', '--runs', '2', '--seconds', '7', '--warmup', '0', '--out', folder);
    expect(plan).toMatchObject({ runs: 2, out: folder });
    expect(plan.profiles).toMatchObject([{ name: 'two', seconds: 7, warmupSeconds: 0, rate: 1_000 }]);
  });

  test('gives a running cluster only steady, unless more is named', () => {
    const namesOf = (...args: string[]) =>
      readPlan('--url', 'http://a', ...args).profiles.map(({ name }) => name);
    expect([namesOf(), namesOf('--stretch'), namesOf('--quick')].flat()).toEqual([
      'steady',
      'steady',
      'steady',
    ]);
    expect(namesOf('--only', 'steady,peak')).toEqual(['steady', 'peak']);
    expect(namesOf('--config', file)).toEqual(['one', 'two']);
  });

  test('--quick lowers rates and times, never raises them', () => {
    const { profiles, runs, isQuick } = planOf('--quick');
    expect({ runs, isQuick }).toEqual({ runs: 1, isQuick: true });
    expect(profiles).toMatchObject([
      { name: 'one', rate: 4_000, seconds: 1, warmupSeconds: 0.5, sockets: 4, names: 100 },
      { name: 'two', rate: 1_000, seconds: 1, warmupSeconds: 0.5, names: 100, clients: 10, spin: false },
    ]);
    expect(planOf('--quick', '--runs', '2').runs).toBe(2);
  });

  test.each([
    [['--only', 'one,three'], 'has no profile three; allowed: one, two'],
    [['--only', ','], '--only names no profile'],
    [['--runs', '1.5'], '1.5 is not a whole number of 1 or more'],
    [['--seconds', '0.5'], '0.5 is not a number of 1 or more'],
    [['--members', '2'], 'Allowed: 1 or 3'],
    [['--fast'], "unknown option '--fast'"],
    [['--config', '/nowhere/slo.yaml'], '/nowhere/slo.yaml: the SLO file cannot be read'],
    [['extra'], 'too many arguments'],
  ])('%j is rejected', (args, message) => {
    expect(() => planOf(...args)).toThrow(message);
  });
});

test('--redraw accepts only a slo.json', async () => {
  await expect(readOutcome(file)).rejects.toThrow('cannot be read');
  const other = join(folder, 'other.json');
  await writeFile(other, '{"format":"something else"}');
  await expect(readOutcome(other)).rejects.toThrow('is not a slo.json of this version');
});
