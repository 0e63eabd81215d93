import { BASE_LOAD, BASE_SYSTEM, perSecond, ratesOf } from './base.ts';
import type { Dimension } from '../point.ts';

export const workers: Dimension = {
  name: 'lanes',
  title: 'Workers per process',
  about: 'one etcd shard, one process; each worker commits independently',
  axis: { label: 'workers', isLog: false },
  points: (settings) =>
    ratesOf(settings).flatMap((rate) =>
      [1, 2].map((count) => ({
        ...{ kind: 'load', x: count, series: perSecond(rate) },
        system: { ...BASE_SYSTEM, lanes: count },
        load: { ...BASE_LOAD, rate },
      })),
    ),
};
