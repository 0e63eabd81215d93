/** Fits the model's coefficients to measured points, and cross-validates the fit. Pure. */
import { fitNonNegative, type Equation } from './least-squares.ts';
import {
  chainsOf,
  commitLatencyMs,
  depthOf,
  extraLinkFrames,
  predict,
  queueing,
  shardsOfWorker,
  utilizationOf,
  type Coefficients,
  type Cores,
  type Prediction,
  type Setting,
} from '../../../src/cli/capacity/model.ts';
import { median } from '../../../loadtest/results/statistics.ts';

/** The measurement at one setting. */
export interface Observation {
  readonly setting: Setting;
  readonly commitsPerSecond: number;
  readonly commitMs: number;
  readonly p50Ms: number;
  readonly p95Ms: number;
  readonly cores: Cores;
}

/** An observation with the model's predictions for it. */
export interface Checked<T extends Observation> {
  readonly observation: T;
  /** Predicted by a fit that includes this point. */
  readonly fitted: Prediction;
  /** Predicted by a fit to all other points. */
  readonly unseen: Prediction;
}

/** Floors for relative errors: below these values a relative error is meaningless. */
const CORES_MIN = 0.02;
const MS_MIN = 0.2;
const MICRO = 1e6;

/** Throws if there are no observations. */
export function fit(observations: readonly Observation[]): Coefficients {
  if (observations.length === 0) throw new Error('there is no measured point to fit the model to');
  const cost = (part: keyof Cores, features: (o: Observation) => number[]): number[] =>
    fitNonNegative(observations.map((o) => relative(features(o), o.cores[part] * MICRO, CORES_MIN * MICRO)));
  const ops = (o: Observation): number => o.setting.opsPerSecond;
  const frames = (o: Observation): number => ops(o) / o.setting.opsPerFrame;
  const front = cost('front', (o) => [
    ...[ops(o), frames(o) + 2 * extraLinkFrames(o.setting), o.commitsPerSecond],
    ...[ops(o) * o.setting.forwarded, o.setting.processes],
  ]);
  const workers = cost('lanes', (o) => [ops(o), o.commitsPerSecond, o.setting.processes * o.setting.lanes]);
  const other = cost('other', (o) => [ops(o), o.setting.processes]);
  const etcd = cost('etcd', (o) => [ops(o), o.commitsPerSecond, o.setting.shards]);
  const load = cost('load', (o) => [ops(o), frames(o), 1]);
  return {
    front: { op: front[0], frame: front[1], round: front[2], forward: front[3], second: front[4] },
    lanes: { op: workers[0], commit: workers[1], second: workers[2] },
    other: { op: other[0], second: other[1] },
    etcd: { op: etcd[0], commit: etcd[1], second: etcd[2] },
    load: { op: load[0], frame: load[1], second: load[2] },
    roundTrip: fitRoundTrip(observations),
    answering: fitResponseTime(observations),
  };
}

function fitRoundTrip(observations: readonly Observation[]): Coefficients['roundTrip'] {
  const equations = observations
    .filter(({ commitsPerSecond }) => commitsPerSecond > 0)
    .map(({ setting, commitMs, commitsPerSecond, cores }) => {
      const neighbours = chainsOf(setting) / setting.shards - 1;
      const opsOfWorker = (setting.opsPerSecond / commitsPerSecond) * shardsOfWorker(setting);
      const queue = queueing(utilizationOf(setting, cores, 1));
      return relative([1, opsOfWorker, neighbours, queue], commitMs - setting.distanceMs, MS_MIN);
    });
  if (equations.length === 0) throw new Error('no measured point has commits');
  const [baseMs, perOpMs, perNeighbourMs, queueMs] = fitNonNegative(equations);
  return { baseMs, perOpMs, perNeighbourMs, queueMs };
}

function fitResponseTime(observations: readonly Observation[]): Coefficients['answering'] {
  const equations = observations.map(({ setting, commitMs, commitsPerSecond, p50Ms, cores }) => {
    const known = commitLatencyMs(
      commitMs,
      commitsPerSecond / chainsOf(setting),
      setting.wait,
      depthOf(setting),
    );
    const queue = queueing(utilizationOf(setting, cores, 1));
    // Weight by the whole latency, because the remainder after the commits may be close to zero.
    const weight = 1 / Math.max(MS_MIN, p50Ms) ** 2;
    return { features: [1, queue, setting.forwarded], value: p50Ms - known, weight };
  });
  const [overheadMs, queueMs, hopMs] = fitNonNegative(equations);
  const [p95OfP50] = fitNonNegative(observations.map(({ p50Ms, p95Ms }) => relative([p50Ms], p95Ms, MS_MIN)));
  return { overheadMs, queueMs, hopMs, p95OfP50 };
}

/** An equation whose error is weighted relative to its value. */
function relative(features: readonly number[], value: number, least: number): Equation {
  return { features, value, weight: 1 / Math.max(least, Math.abs(value)) ** 2 };
}

/** Leave-one-out validation: predicts each point with and without including it in the fit. */
export function check<T extends Observation>(observations: readonly T[]): Checked<T>[] {
  const all = fit(observations);
  return observations.map((observation, i) => {
    const rest = observations.toSpliced(i, 1);
    const fitted = predict(all, observation.setting);
    const unseen = rest.length === 0 ? fitted : predict(fit(rest), observation.setting);
    return { observation, fitted, unseen };
  });
}

/** The model's errors: medians of |model / measured − 1|. */
export interface Errors {
  readonly points: number;
  readonly p50: number;
  readonly commits: number;
  readonly cores: number;
}

/** @param of whether the predictions come from a fit with or without the point */
export function errorsOf(checked: readonly Checked<Observation>[], of: 'fitted' | 'unseen'): Errors {
  const error = (figure: (one: Observation | Prediction) => number): number =>
    median(checked.map((one) => Math.abs(figure(one[of]) / figure(one.observation) - 1)));
  return {
    points: checked.length,
    p50: error(({ p50Ms }) => p50Ms),
    commits: error(({ commitsPerSecond }) => commitsPerSecond),
    cores: error(({ cores }) => productCores(cores)),
  };
}

/** The cores of Holdfast and etcd, excluding the load driver. */
export function productCores({ front, lanes: workers, other, etcd }: Cores): number {
  return front + workers + other + etcd;
}
