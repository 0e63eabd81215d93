import { BASE_LOAD, BASE_SYSTEM, perSecond, ratesOf } from './base.ts';
import type { Dimension } from '../point.ts';

/** So slow that no op waits for another one's commit. */
const SINGLE = { series: 'one op at a time', load: { ...BASE_LOAD, rate: 20, sockets: 1, opsPerFrame: 1 } };

export const distance: Dimension = {
  name: 'distance',
  title: 'Distance to etcd',
  about:
    'a delay is added to each round trip between Holdfast and etcd; one shard, one process with one worker',
  axis: { label: 'ms added to a round trip', isLog: false },
  points: (settings) => {
    const loads = ratesOf(settings).map((rate) => ({
      series: perSecond(rate),
      load: { ...BASE_LOAD, rate },
    }));
    return (settings.isQuick ? loads : [SINGLE, ...loads]).flatMap(({ series, load }) =>
      (settings.isQuick ? [0, 5] : [0, 1, 5, 20]).map((distanceMs) => ({
        ...{ kind: 'load', x: distanceMs, series, load },
        system: { ...BASE_SYSTEM, distanceMs },
      })),
    );
  },
};
