/** Tests how processes record their activity, and how the history of a cluster is combined from it. */
import { describe, expect, onTestFinished, test } from 'vitest';
import { type ActivityReport, ClusterHistory } from '../../../../src/api/transports/http/cluster-history.ts';
import type { ActivityHistory } from '../../../../src/protocol/responses.ts';
import { LIMITS } from '../../../../src/platform/limits.ts';
import { ActivityRecorder } from '../../../../src/platform/metrics/activity-recorder.ts';
import type { Activity } from '../../../../src/platform/metrics/activity-fields.ts';
import { until } from '../../../../harness/patience.ts';
import { call, expectProblem } from '../../rig/calls.ts';
import { introduce, startRig } from '../../rig/rig.ts';

const MINUTE = 60_000;
const HOUR = 60 * MINUTE;
/** Not a multiple of a step. */
const START = Date.UTC(2026, 0, 1) + 3_000;

/** A process that serves `perSecond` renewals. Each has a clock of its own. */
class Process {
  readonly id: string;
  perSecond: number;
  private now = Math.PI * 1e6;
  private renewals = 0;
  private readonly recorder = new ActivityRecorder({ now: () => this.now }, () => this.counters as Activity);

  constructor(id: string, perSecond: number) {
    this.id = id;
    this.perSecond = perSecond;
  }

  private get counters(): Partial<Activity> {
    return { ops: { renew: this.renewals }, errors: {}, latencies: [0, this.renewals], held: 7, waiters: 1 };
  }

  run(ms: number): void {
    for (let passed = 0; passed < ms; passed += LIMITS.activityStepMs) {
      this.now += LIMITS.activityStepMs;
      this.renewals += (this.perSecond * LIMITS.activityStepMs) / 1_000;
      this.recorder.record();
    }
  }

  report(historyMs?: number): ActivityReport {
    return { process: this.id, ...this.recorder.report(historyMs) } as ActivityReport;
  }
}

/** The process that serves the console. */
class Viewer {
  /** How many samples the last query transferred. */
  transferred = 0;
  private readonly history = new ClusterHistory();
  private now = 0;

  run(ms: number, ...processes: Process[]): void {
    this.now += ms;
    for (const process of processes) process.run(ms);
  }

  query(rangeMs: number, ...processes: Process[]): ActivityHistory {
    const { history, now } = this;
    const reports = processes.map((process) => process.report(history.unknownMs(process.id, now)));
    this.transferred = reports.flatMap(({ samples = [] }) => samples).length;
    history.update(reports, now, new Set(processes.map(({ id }) => id)));
    return history.report(rangeMs, { now, wallMs: START + now }) as ActivityHistory;
  }
}

/** The request rate at each of these minutes after the start. */
function ratesAt({ steps }: ActivityHistory, ...minutes: number[]): (number | undefined)[] {
  return minutes.map((minute) => steps.find(({ time }) => time >= START + minute * MINUTE)?.requests);
}

describe('the history of a cluster', () => {
  test('has the last hour of all processes at the first query', () => {
    const [viewer, a, b] = [new Viewer(), new Process('a', 100), new Process('b', 20)];
    viewer.run(90 * MINUTE, a, b);
    a.perSecond = 500;
    viewer.run(10 * MINUTE, a, b);
    const history = viewer.query(HOUR, a, b);
    expect(history).toMatchObject({ from: START + 40 * MINUTE, stepMs: 10_000 });
    expect(history.steps).toHaveLength(361);
    expect(ratesAt(history, 40, 89, 91, 100)).toEqual([120, 120, 520, 520]);
    expect(history.steps.at(-1)).toMatchObject({ held: 14, waiters: 2, latencies: [0, 520], commits: [] });
    expect(history.steps.slice(0, -1).filter(({ time }) => time % 10_000 !== 0)).toEqual([]);
  });

  test('starts when the first process did, at its true rate', () => {
    const [viewer, a] = [new Viewer(), new Process('a', 100)];
    expect(viewer.query(HOUR, a).steps).toEqual([]);
    viewer.run(20_000, a);
    expect(viewer.query(HOUR, a).steps.map(({ requests }) => requests)).toEqual([100, 100, 100]);
  });

  test('covers a day with a bounded number of samples, and transfers each only once', () => {
    const [viewer, a] = [new Viewer(), new Process('a', 100)];
    viewer.run(60 * HOUR, a);
    a.perSecond = 3;
    viewer.run(12 * HOUR, a);
    const history = viewer.query(24 * HOUR, a);
    expect(viewer.transferred).toBeLessThan(645);
    expect(history.steps).toHaveLength(289);
    expect(ratesAt(history, 48 * 60 + 5, 59 * 60, 61 * 60)).toEqual([100, 100, 3]);
    viewer.run(10_000, a);
    expect(ratesAt(viewer.query(24 * HOUR, a), 59 * 60)).toEqual([100]);
    expect(viewer.transferred).toBeLessThan(4);
  });

  test('keeps the past of a process that has died, but not its claims', () => {
    const [viewer, a, b] = [new Viewer(), new Process('a', 100), new Process('b', 20)];
    viewer.run(10 * MINUTE, a, b);
    viewer.query(HOUR, a, b);
    viewer.run(10 * MINUTE, a);
    const history = viewer.query(HOUR, a);
    expect(ratesAt(history, 9, 11)).toEqual([120, 100]);
    expect(history.steps.at(-1)?.held).toBe(7);
  });

  test('keeps only a bounded number of departed processes', () => {
    const viewer = new Viewer();
    let history: ActivityHistory | undefined;
    for (let i = 0; i < 50; i++) {
      const process = new Process(`p${i}`, 1);
      viewer.run(MINUTE, process);
      history = viewer.query(HOUR, process);
    }
    expect(history?.steps[0].time).toBeGreaterThan(START + (49 - LIMITS.activityDepartedMax) * MINUTE);
  });
});

test('GET /v1/activity/history fetches the samples of other processes, and checks its range', async () => {
  const requested: (number | undefined)[] = [];
  const start = async (number: number, perSecond: number) => {
    const process = new Process(`p${number}`, perSecond);
    process.run(25 * HOUR);
    const activity = (historyMs?: number): string => {
      if (number === 2) requested.push(historyMs);
      return JSON.stringify(process.report(historyMs));
    };
    const rig = await startRig({ process: number, activity });
    onTestFinished(() => rig.stop());
    return rig;
  };
  const [front, other] = [await start(1, 100), await start(2, 20)];
  introduce(front, other);
  await until(() => front.front.cluster.report().includes('"link":"up"'));
  for (const [query, stepMs] of [
    ['', 10_000],
    ['?rangeMs=86400000', 300_000],
  ] as const) {
    const history = (await call(front, 'GET', `/v1/activity/history${query}`))
      .body as unknown as ActivityHistory;
    expect(history).toMatchObject({ stepMs, missing: [] });
    expect(history.steps[9].requests).toBe(120);
  }
  await call(front, 'GET', '/v1/activity?scope=cluster');
  expect(requested.map((ms) => (ms === 0 ? 'none' : ms! < HOUR ? 'new' : 'all'))).toEqual([
    'all',
    'new',
    'none',
  ]);
  for (const query of ['rangeMs=9999', 'rangeMs=86400001', 'rangeMs=1e5', 'rangeMs=', 'range=1h'])
    expectProblem(await call(front, 'GET', `/v1/activity/history?${query}`), 'bad_request');
});
