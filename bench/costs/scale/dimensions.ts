/** The dimensions of the scenario `scale`. Most of them vary one setting of the baseline. */
import type { Dimension, Load, Point, Settings, System } from './point.ts';

export const BASE_SYSTEM: System = { store: 'etcd', shards: 1, processes: 1, lanes: 1, distanceMs: 0 };

/** The rate of the `steady` service level, in lock ops/s. */
const BASE_RATE = 66_667;
/** Well above the base rate, but still sustainable on two cores. */
const HIGH_RATE = 200_000;
/** The rate of a smoke test. */
const QUICK_RATE = 4_000;

export const BASE_LOAD: Load = {
  workload: 'acquire-release',
  rate: BASE_RATE,
  sockets: 8,
  opsPerFrame: 64,
  names: 131_072,
  owner: 'any',
};

/** What a point changes about the baseline. */
type Change = { system?: Partial<System>; load?: Partial<Load>; held?: number };

function point(x: number, series: string, { system, load, held = 0 }: Change): Point {
  return { x, series, system: { ...BASE_SYSTEM, ...system }, load: { ...BASE_LOAD, ...load }, held };
}

function perSecond(rate: number): string {
  return `${rate.toLocaleString('en-US')} ops/s`;
}

/** One series for each rate, with a point at each of `xs`. */
function atRates(rates: readonly number[], xs: readonly number[], change: (x: number) => Change): Point[] {
  return rates.flatMap((rate) =>
    xs.map((x) => point(x, perSecond(rate), { ...change(x), load: { rate, ...change(x).load } })),
  );
}

const baseRate = ({ isQuick }: Settings): number => (isQuick ? QUICK_RATE : BASE_RATE);
const bothRates = ({ isQuick }: Settings): number[] => (isQuick ? [QUICK_RATE] : [BASE_RATE, HIGH_RATE]);

const idle: Dimension = {
  name: 'idle',
  title: 'Idle',
  about:
    'one process with one worker and one read per second; targets: < 1 % of a core, < 150 MB, and < 300 MB with 10,000 sockets',
  axis: { label: 'open sockets', isLog: false },
  points: ({ isQuick }) =>
    (['etcd', 'embedded'] as const).flatMap((store) =>
      [1, isQuick ? 200 : 10_000].map((sockets) => {
        const load = { workload: 'strong-reads', rate: 1, opsPerFrame: 1, names: 16, sockets };
        return point(sockets, store, { system: { store }, load });
      }),
    ),
};

const RATES = [10_000, 33_333, 66_667, 133_333, 200_000, 300_000, 450_000, 600_000];

const rate: Dimension = {
  name: 'rate',
  title: 'Offered rate',
  about: 'one etcd shard, one process with one worker; frames of 64 ops, 8 sockets',
  axis: { label: 'offered ops/s', isLog: true },
  points: ({ isQuick }) =>
    (isQuick ? [2_000, 8_000] : RATES).map((x) => point(x, 'one shard, one worker', { load: { rate: x } })),
};

const batch: Dimension = {
  name: 'batch',
  title: 'Ops per frame',
  about: 'one etcd shard, one process with one worker, 8 sockets',
  axis: { label: 'ops per frame', isLog: true },
  points: (settings) =>
    atRates([baseRate(settings)], settings.isQuick ? [1, 64] : [1, 4, 16, 64, 256], (x) => ({
      load: { opsPerFrame: x },
    })),
};

const clients: Dimension = {
  name: 'clients',
  title: 'Clients',
  about: 'one etcd shard, one process; frames of one op',
  axis: { label: 'sockets', isLog: true },
  points: ({ isQuick }) => {
    const of = (series: string, sockets: number, rate: number): Point =>
      point(sockets, series, { load: { opsPerFrame: 1, sockets, rate } });
    const total = isQuick ? 2_000 : 20_000;
    return [
      ...(isQuick ? [1, 100] : [1, 10, 100, 1_000, 10_000]).map((x) =>
        of(`${perSecond(total)} in total`, x, total),
      ),
      ...(isQuick ? [100] : [1_000, 10_000]).map((x) => of('one op/s per socket', x, x)),
    ];
  },
};

const shards: Dimension = {
  name: 'shards',
  title: 'etcd shards',
  about: 'one member each, all on this machine; one process with one worker, which commits to every shard',
  axis: { label: 'shards', isLog: false },
  points: (settings) =>
    atRates(bothRates(settings), settings.isQuick ? [1, 2] : [1, 2, 4], (x) => ({ system: { shards: x } })),
};

const workers: Dimension = {
  name: 'lanes',
  title: 'Workers per process',
  about: 'one etcd shard, one process; each worker commits independently',
  axis: { label: 'workers', isLog: false },
  points: (settings) => atRates(bothRates(settings), [1, 2], (lanes) => ({ system: { lanes } })),
};

const OWNERS = { own: 'own names', others: 'names of others (forwarded)', any: 'any names' } as const;

const processes: Dimension = {
  name: 'processes',
  title: 'Processes',
  about:
    'one etcd shard; one driver per process, using names that this process, other processes or any process owns',
  axis: { label: 'processes', isLog: false },
  points: (settings) =>
    (settings.isQuick ? [1, 2] : [1, 2, 3]).flatMap((x) =>
      // A single process owns everything, so all series share that point.
      (x === 1 ? (['own'] as const) : (['own', 'others', 'any'] as const)).map((owner) =>
        point(x, OWNERS[owner], { system: { processes: x }, load: { owner, rate: baseRate(settings) } }),
      ),
    ),
};

const contention: Dimension = {
  name: 'contention',
  title: 'Waiters for one lock',
  about:
    'each client waits, holds the lock for 1–2 ms and releases it; one etcd shard; latency is from a release to the next grant',
  axis: { label: 'waiting clients', isLog: true },
  points: ({ isQuick }) =>
    ['one process', '2 processes'].flatMap((series, i) =>
      (isQuick ? [10] : [10, 100, 900]).map((waiters) =>
        point(waiters, series, {
          system: { processes: i + 1 },
          load: { workload: 'waiters', waiters, names: 1 },
        }),
      ),
    ),
};

const hotNames: Dimension = {
  name: 'hot-names',
  title: 'Hot names',
  about:
    'non-waiting acquires of 1,000 names with Zipf exponent s; held for 5 ms; rejections count as responses',
  axis: { label: 's (0: uniform)', isLog: false },
  points: ({ isQuick }) =>
    atRates([isQuick ? 2_000 : 10_000], isQuick ? [0, 1] : [0, 0.5, 1, 1.5], (zipf) => ({
      load: { opsPerFrame: 1, names: 1_000, zipf },
    })),
};

const distance: Dimension = {
  name: 'distance',
  title: 'Distance to etcd',
  about:
    'a delay is added to each round trip between Holdfast and etcd; one shard, one process with one worker',
  axis: { label: 'ms added to a round trip', isLog: false },
  points: (settings) => {
    const xs = settings.isQuick ? [0, 5] : [0, 1, 5, 20];
    // So slow that no op waits for another one's commit.
    const load = { rate: 20, sockets: 1, opsPerFrame: 1 };
    const single = xs.map((x) => point(x, 'one op at a time', { system: { distanceMs: x }, load }));
    const loaded = atRates(bothRates(settings), xs, (x) => ({ system: { distanceMs: x } }));
    return settings.isQuick ? loaded : [...single, ...loaded];
  },
};

const ETCD_VARIANTS: Readonly<Record<string, NonNullable<System['etcd']>>> = {
  'as `holdfast up` sets it': {},
  'GOGC=50': { gogc: 50 },
  'GOGC=400': { gogc: 400 },
  'backend-batch-interval 10 ms': { settings: [['backend-batch-interval', '10ms']] },
  'backend-batch-interval 1 s': { settings: [['backend-batch-interval', '1s']] },
  "etcd's own compaction pauses": {
    settings: [
      ['compaction-batch-limit', '1000'],
      ['compaction-sleep-interval', '10ms'],
    ],
  },
};

const etcdSettings: Dimension = {
  name: 'etcd-settings',
  title: 'etcd settings',
  about: 'one etcd shard, one process with one worker; frames of 64 ops, 8 sockets',
  axis: { label: 'shards', isLog: false },
  points: (settings) =>
    Object.entries(ETCD_VARIANTS)
      .slice(0, settings.isQuick ? 2 : undefined)
      .map(([series, etcd]) => point(1, series, { system: { etcd }, load: { rate: baseRate(settings) } })),
};

const HELD = [0, 10_000, 100_000, 1_000_000, 10_000_000];

const held: Dimension = {
  name: 'held',
  title: 'Names held',
  about: 'these locks stay held while others are acquired and released; one etcd shard, one process',
  axis: { label: 'names held', isLog: false },
  points: (settings) => {
    const xs = settings.isQuick ? [0, 5_000] : HELD.filter((names) => names <= settings.heldMax);
    return atRates([baseRate(settings)], xs, (x) => ({ held: x }));
  },
};

/** The points that the capacity model is fitted to. The first point of a system also warms it up. */
export const MODEL_POINTS = {
  baseline: {},
  'a low rate': { load: { rate: 10_000 } },
  'a high rate': { load: { rate: HIGH_RATE } },
  'one op per frame': { load: { rate: 20_000, opsPerFrame: 1 } },
  // At the rate of the baseline, their cost is smaller than the noise.
  'TLS, keys and quotas': { system: { secured: true }, load: { rate: HIGH_RATE } },
  'audit log': { system: { audit: true } },
  'two shards': { system: { shards: 2 } },
  'two processes': { system: { processes: 2 } },
  'two processes, a low rate': { system: { processes: 2 }, load: { rate: 20_000 } },
  'two processes, nothing forwarded': { system: { processes: 2 }, load: { owner: 'own' } },
  'etcd 20 ms away': { system: { distanceMs: 20 } },
  '100,000 held locks': { held: 100_000 },
  '1,000,000 held locks': { held: 1_000_000 },
} satisfies Record<string, Change>;

const model: Dimension = {
  name: 'model',
  title: 'Inputs of the capacity model',
  about: 'the baseline is one etcd shard, one process with one worker, and frames of 64 ops',
  axis: { label: 'offered ops/s', isLog: true },
  points: ({ isQuick, heldMax }) =>
    Object.entries<Change>(MODEL_POINTS).map(([series, change]) => {
      const shrunk = (size = 0): number => Math.round(isQuick ? size / 5 : size);
      const load = { names: 32_768, ...change.load, rate: shrunk(change.load?.rate ?? BASE_RATE) };
      const one = point(load.rate, series, { ...change, load, held: Math.min(shrunk(change.held), heldMax) });
      // Idle systems use CPU time too, so only those whose costs are subtracted run side by side.
      return {
        ...one,
        group: [one.system.shards, one.system.processes, one.system.distanceMs, one.held].join(),
      };
    }),
};

/** In the order in which they are measured. */
export const DIMENSIONS: readonly Dimension[] = [
  ...[idle, rate, batch, clients, shards, workers, processes],
  ...[contention, hotNames, distance, etcdSettings, held, model],
];
