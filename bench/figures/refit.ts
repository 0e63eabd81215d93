/** Derives the constants of `holdfast capacity` from the stored results. Pure. */
import { coresOf, type ExtraCosts } from '../../src/cli/capacity/model.ts';
import type { MODEL_POINTS } from '../scale/dimensions.ts';
import { fit } from '../scale/fit.ts';
import { modelPoints, settingOf } from '../scale/measure/observe.ts';
import type { LoadSample } from '../scale/point.ts';
import type { Result } from './parts.ts';

export function refit({ at, samples, cores }: Result<'model'>, trail: Result<'trail'>) {
  const sample = (series: keyof typeof MODEL_POINTS): LoadSample => {
    const found = samples.find(({ point }) => point.series === series);
    if (found === undefined) throw new Error(`the part model lacks the point "${series}"`);
    return found;
  };
  const points = modelPoints(samples, cores);
  if (!points.some(({ setting }) => setting.forwarded > 0))
    throw new Error('the part model sustained no point with forwarded ops');
  const costs = fit(points);
  // A slower server commits less often, so a plain difference of CPU times would hide a part of the cost.
  const unexplainedUs = (one: LoadSample, part: keyof ExtraCosts): number => {
    const setting = { ...settingOf(one.point, cores), opsPerSecond: one.achieved };
    return (1e6 * (one.cores[part] - coresOf(costs, setting, one.commitsPerSecond)[part])) / one.achieved;
  };
  const extra = (one: LoadSample): ExtraCosts => {
    const us = (part: keyof ExtraCosts): number =>
      Math.max(0, unexplainedUs(one, part) - unexplainedUs(sample('baseline'), part));
    return { front: us('front'), lanes: us('lanes'), other: us('other'), etcd: us('etcd') };
  };
  const [few, many] = [sample('100,000 held locks'), sample('1,000,000 held locks')];
  const perLock = (of: 'holdfast' | 'etcd'): number =>
    Math.max(0, many.memory[of] - few.memory[of]) / (many.point.held! - few.point.held!);
  const auditCosts = extra(sample('audit log'));
  const [logUs, kafkaUs] = trail.rows.map(({ median }) => median['cpuUsPerEvent']);
  // Only a real server also reads the events from the shards.
  const readUs = Math.max(0, auditCosts.other - logUs);
  const perSecond = (us: number): number => Number((1e6 / (us + readUs)).toPrecision(2));
  return {
    ...{ at: at.slice(0, 10), costs, securedCosts: extra(sample('TLS, keys and quotas')), auditCosts },
    auditEventsPerSecond: { log: perSecond(logUs), kafka: perSecond(kafkaUs) },
    memory: {
      ...{ locks: few.point.held!, processBytes: few.memory.holdfast, etcdBytes: few.memory.etcd },
      ...{ processBytesPerLock: perLock('holdfast'), etcdBytesPerLock: perLock('etcd') },
    },
  };
}
