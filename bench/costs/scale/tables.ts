/** Builds the result tables, shared by the terminal, Markdown and HTML. Pure. */
import { digits as ms, whole } from '../../../loadtest/report/text.ts';
import type { Table } from '../../../loadtest/report/report.ts';
import { errorsOf, productCores, type Checked } from './fit.ts';
import { utilizationOf, type Coefficients } from '../../../src/cli/capacity/model.ts';
import type { ModelPoint } from './observe.ts';
import type { Plan, PlanLimits } from '../../../src/cli/capacity/plan.ts';
import { coresOf as planCores } from '../../../src/cli/capacity/plan.ts';
import type { Dimension, Sample } from './point.ts';

/** Up to this utilisation of the busiest thread or the machine, a point has spare capacity. */
const MODERATE_LOAD = 0.65;

/** @param samples those of this dimension */
export function tableOf(dimension: Dimension, samples: readonly Sample[]): Table {
  const hasRelay = samples.some(({ cores }) => cores.relay > 0);
  const hasDistance = samples.some(({ distanceMs }) => distanceMs > 0);
  const hasRejections = samples.some(({ refused: rejected }) => rejected > 0);
  return [
    [
      ...[dimension.axis.label, '', 'offered/s', 'achieved/s', 'P50 / P95 / P99 ms', 'commits/s'],
      ...[
        'ops/commit',
        'commit ms',
        `cores: main / workers / other / etcd / load${hasRelay ? ' / relay' : ''}`,
      ],
      ...['Holdfast MB', 'etcd MB', 'failed', ...(hasRejections ? ['rejected %'] : [])],
      ...(hasDistance ? ['ms added, as measured'] : []),
    ],
    ...samples.map((sample) => [
      ...[axisValue(sample.point.x), sample.point.series, whole(sample.offered), whole(sample.achieved)],
      [sample.p50Ms, sample.p95Ms, sample.p99Ms].map(ms).join(' / '),
      whole(sample.commitsPerSecond),
      sample.commitsPerSecond === 0 ? '' : whole(sample.achieved / sample.commitsPerSecond),
      sample.commitMs.toFixed(2),
      cores(sample, hasRelay),
      ...[megabytes(sample.memory.holdfast), megabytes(sample.memory.etcd), whole(sample.failed)],
      ...(hasRejections ? [(100 * sample.refused).toFixed(1)] : []),
      ...(hasDistance ? [sample.distanceMs.toFixed(2)] : []),
    ]),
  ];
}

/** Compares each point with the predictions of fits with and without it. */
export function modelTable(checked: readonly Checked<ModelPoint>[]): Table {
  return [
    [
      ...['point', 'P50 ms: measured', 'model (error)', 'unseen', 'commit ms: measured', 'model (error)'],
      ...['commits/s: measured', 'model (error)', 'cores without load: measured', 'model (error)', 'unseen'],
    ],
    ...checked.map(({ observation, fitted, unseen }) => {
      const { sample, p50Ms, commitMs, commitsPerSecond } = observation;
      const used = productCores(observation.cores);
      return [
        `${sample.dimension} ${whole(sample.point.x)}, ${sample.point.series}`,
        ...[ms(p50Ms), against(fitted.p50Ms, p50Ms, ms), ms(unseen.p50Ms)],
        ...[ms(commitMs), against(fitted.commitMs, commitMs, ms)],
        ...[whole(commitsPerSecond), against(fitted.commitsPerSecond, commitsPerSecond, whole)],
        ...[used.toFixed(2), against(productCores(fitted.cores), used, two), two(productCores(unseen.cores))],
      ];
    }),
  ];
}

/**
 * Separates points with spare capacity from those near saturation, where latency is very sensitive to load.
 */
export function errorTable(checked: readonly Checked<ModelPoint>[]): Table {
  const hasCapacity = ({ observation }: Checked<ModelPoint>): boolean =>
    utilizationOf(observation.setting, observation.cores, 1) <= MODERATE_LOAD;
  const percent = (part: number): string => `${(100 * part).toFixed(0)} %`;
  const groups = [
    { name: `up to ${percent(MODERATE_LOAD)} in use`, of: checked.filter(hasCapacity) },
    { name: 'nearer to the limit', of: checked.filter((one) => !hasCapacity(one)) },
  ];
  return [
    ['points', 'count', 'P50: fitted', 'unseen', 'commits/s: fitted', 'unseen', 'cores: fitted', 'unseen'],
    ...groups
      .filter(({ of }) => of.length > 0)
      .map(({ name, of }) => {
        const [fitted, unseen] = [errorsOf(of, 'fitted'), errorsOf(of, 'unseen')];
        const pairs = [fitted.p50, unseen.p50, fitted.commits, unseen.commits, fitted.cores, unseen.cores];
        return [name, whole(of.length), ...pairs.map(percent)];
      }),
  ];
}

export function coefficientTable(costs: Coefficients): Table {
  const us = (value: number): string => `${value.toPrecision(3)} µs`;
  const percent = (value: number): string => `${(value / 1e4).toFixed(2)} % of a core`;
  const { front, lanes: workers, other, etcd, load, roundTrip, answering } = costs;
  return [
    ['cost', 'per op', 'per frame', 'per commit', 'other', 'constant'],
    [
      ...['main thread', us(front.op), us(front.frame), us(front.round)],
      ...[
        `${us(front.forward)} per forwarded op (both main threads)`,
        `${percent(front.second)} per process`,
      ],
    ],
    ['worker', us(workers.op), '', us(workers.commit), '', `${percent(workers.second)} per worker`],
    ['other threads', us(other.op), '', '', '', `${percent(other.second)} per process`],
    ['etcd', us(etcd.op), '', us(etcd.commit), '', `${percent(etcd.second)} per shard`],
    ['load driver', us(load.op), us(load.frame), '', '', percent(load.second)],
    [
      ...['commit round trip', `${roundTrip.perOpMs.toPrecision(3)} ms`, '', `${ms(roundTrip.baseMs)} ms`],
      `${ms(roundTrip.perNeighbourMs)} ms per additional worker on the shard; ${ms(roundTrip.queueMs)} ms × u/(1−u)`,
      '',
    ],
    [
      ...['rest of the P50', '', '', `${ms(answering.overheadMs)} ms`],
      `${ms(answering.hopMs)} ms per hop; ${ms(answering.queueMs)} ms × u/(1−u); P95 = ${two(answering.p95OfP50)} × P50`,
      '',
    ],
  ];
}

export function planTable(plans: readonly Plan[], limits: PlanLimits): Table {
  return [
    [
      ...['ops/s', 'clusters', 'shards / owners / workers / gateways', 'total shards', 'total processes'],
      ...['P50 / P95 ms', 'ops/commit', 'commits/s per shard', 'cores: Holdfast', 'cores: etcd'],
      ...['ops/s per core', 'first limit'],
    ],
    ...plans.map((plan) => [
      ...[whole(plan.opsPerSecond), whole(plan.clusters)],
      [plan.shards, plan.processes, plan.lanes, plan.gateways].join(' / '),
      `${plan.clusters * plan.shards} (${plan.clusters * plan.shards * limits.membersPerShard} members)`,
      whole(plan.clusters * (plan.processes + plan.gateways)),
      `${ms(plan.prediction.p50Ms)} / ${ms(plan.prediction.p95Ms)}`,
      ...[whole(plan.prediction.opsPerCommit), whole(plan.prediction.commitsPerSecond / plan.shards)],
      ...[plan.holdfastCores.toFixed(1), plan.etcdCores.toFixed(1)],
      ...[whole(plan.opsPerSecond / planCores(plan)), plan.limit.what],
    ]),
  ];
}

function cores({ cores: used }: Sample, hasRelay: boolean): string {
  const parts = [used.front, used.lanes, used.other, used.etcd, used.load];
  return [...parts, ...(hasRelay ? [used.relay] : [])].map((part) => part.toFixed(3)).join(' / ');
}

function against(model: number, measured: number, shown: (value: number) => string): string {
  const error = measured === 0 ? '' : ` (${signed((100 * (model - measured)) / measured)} %)`;
  return `${shown(model)}${error}`;
}

function signed(value: number): string {
  return `${value < 0 ? '−' : '+'}${Math.abs(value).toFixed(0)}`;
}

function two(value: number): string {
  return value.toFixed(2);
}

function megabytes(bytes: number): string {
  return (bytes / 1e6).toFixed(0);
}

function axisValue(value: number): string {
  return Number.isInteger(value) ? whole(value) : String(value);
}
