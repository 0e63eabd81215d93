/** Converts measured points to the model's inputs. Pure. */
import type { Observation } from './fit.ts';
import type { Setting } from '../../../src/cli/capacity/model.ts';
import type { Point, Sample } from './point.ts';

/** How often per second the load driver's timer fires. Everything that is due is then sent at once. */
const TICKS_PER_SECOND = 900;
/**
 * A system that achieves less than this share of the offered rate is overloaded, and its queues keep growing.
 */
const HELD = 0.97;

export interface ModelPoint extends Observation {
  readonly sample: Sample;
}

export function settingOf(point: Point, cores: number): Setting {
  const { system, load } = point;
  const isLocal = load.owner === 'own' || system.processes === 1;
  const others = (system.processes - 1) / system.processes;
  return {
    ...{ opsPerSecond: load.rate, opsPerFrame: load.opsPerFrame },
    ...{ processes: system.processes, lanes: system.lanes, shards: system.shards },
    forwarded: isLocal ? 0 : load.owner === 'others' ? 1 : others,
    ...{ isLocal, distanceMs: system.distanceMs, sharedCores: cores, extraCores: 0 },
    sendTicks: TICKS_PER_SECOND * (load.owner === 'others' ? system.processes : 1),
    // The driver releases each lock as soon as it is granted.
    wait: 1,
  };
}

/** Selects the points that the model covers: default settings on etcd, only lock ops, and no overload. */
export function modelPoints(samples: readonly Sample[], cores: number): ModelPoint[] {
  return samples
    .filter(({ point }) => point.system.store === 'etcd' && point.system.etcd === undefined)
    .filter(({ point }) => !point.system.secured && !point.system.audit)
    .filter(({ point }) => point.load.workload === 'acquire-release' && point.load.zipf === undefined)
    .filter(({ offered, achieved, failed }) => failed === 0 && achieved >= HELD * offered)
    .map((sample) => {
      const { commitsPerSecond, commitMs, p50Ms, p95Ms, distanceMs, offered, cores: used } = sample;
      const setting = {
        ...settingOf(sample.point, cores),
        ...{ opsPerSecond: offered, distanceMs, depthMax: sample.depthMax ?? 1, extraCores: used.relay },
      };
      return { sample, setting, commitsPerSecond, commitMs, p50Ms, p95Ms, cores: used };
    });
}
