/** The dimensions of `bench:scale`. Most of them vary one setting of the baseline. */
import type { Dimension, Load, LoadPoint, System } from './point.ts';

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

function perSecond(rate: number): string {
  return `${rate.toLocaleString('en-US')} ops/s`;
}

/** The rates at which a dimension is measured, one series each. */
function ratesOf({ isQuick }: { readonly isQuick: boolean }): number[] {
  return isQuick ? [QUICK_RATE] : [BASE_RATE, HIGH_RATE];
}

const idle: Dimension = {
  name: 'idle',
  title: 'Idle',
  about:
    'one process with one worker and no requests; targets: < 1 % of a core, < 150 MB, and < 300 MB with 10,000 sockets',
  axis: { label: 'open sockets', isLog: false },
  points: ({ isQuick }) =>
    (['etcd', 'embedded'] as const).flatMap((store) =>
      (isQuick ? [0, 200] : [0, 10_000]).map((sockets) => ({
        ...{ kind: 'idle', x: sockets, series: store, sockets },
        system: { ...BASE_SYSTEM, store },
      })),
    ),
};

const RATES = [10_000, 33_333, 66_667, 133_333, 200_000, 300_000, 450_000, 600_000];

const rate: Dimension = {
  name: 'rate',
  title: 'Offered rate',
  about: 'one etcd shard, one process with one worker; frames of 64 ops, 8 sockets',
  axis: { label: 'offered ops/s', isLog: true },
  points: ({ isQuick }) =>
    (isQuick ? [2_000, 8_000] : RATES).map((offered) => ({
      ...{ kind: 'load', x: offered, series: 'one shard, one worker', system: BASE_SYSTEM },
      load: { ...BASE_LOAD, rate: offered },
    })),
};

const batch: Dimension = {
  name: 'batch',
  title: 'Ops per frame',
  about: 'one etcd shard, one process with one worker, 8 sockets',
  axis: { label: 'ops per frame', isLog: true },
  points: ({ isQuick }) => {
    const rate = isQuick ? QUICK_RATE : BASE_RATE;
    return (isQuick ? [1, 64] : [1, 4, 16, 64, 256]).map((opsPerFrame) => ({
      ...{ kind: 'load', x: opsPerFrame, series: perSecond(rate), system: BASE_SYSTEM },
      load: { ...BASE_LOAD, opsPerFrame, rate },
    }));
  },
};

const TOGETHER = 20_000;
const SOCKETS = [1, 10, 100, 1_000, 10_000];

const clients: Dimension = {
  name: 'clients',
  title: 'Clients',
  about: 'one etcd shard, one process; frames of one op',
  axis: { label: 'sockets', isLog: true },
  points: ({ isQuick }) => {
    const point = (series: string, sockets: number, rate: number): LoadPoint => ({
      ...{ kind: 'load', x: sockets, series, system: BASE_SYSTEM },
      load: { ...BASE_LOAD, opsPerFrame: 1, sockets, rate },
    });
    const together = isQuick ? 2_000 : TOGETHER;
    const each = isQuick ? [100] : [1_000, 10_000];
    return [
      ...(isQuick ? [1, 100] : SOCKETS).map((sockets) =>
        point(`${perSecond(together)} in total`, sockets, together),
      ),
      ...each.map((sockets) => point('one op/s per socket', sockets, sockets)),
    ];
  },
};

const shards: Dimension = {
  name: 'shards',
  title: 'etcd shards',
  about: 'one member each, all on this machine; one process with one worker, which commits to every shard',
  axis: { label: 'shards', isLog: false },
  points: (settings) =>
    ratesOf(settings).flatMap((rate) =>
      (settings.isQuick ? [1, 2] : [1, 2, 4]).map((count) => ({
        ...{ kind: 'load', x: count, series: perSecond(rate) },
        system: { ...BASE_SYSTEM, shards: count },
        load: { ...BASE_LOAD, rate },
      })),
    ),
};

const workers: Dimension = {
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

const SERIES: readonly { readonly series: string; readonly owner: Load['owner'] }[] = [
  { series: 'own names', owner: 'own' },
  { series: 'names of others (forwarded)', owner: 'others' },
  { series: 'any names', owner: 'any' },
];

const processes: Dimension = {
  name: 'processes',
  title: 'Processes',
  about:
    'one etcd shard; one driver per process, using names that this process, other processes or any process owns',
  axis: { label: 'processes', isLog: false },
  points: ({ isQuick }) =>
    (isQuick ? [1, 2] : [1, 2, 3]).flatMap((count) =>
      // A single process owns everything, so all series share that point.
      (count === 1 ? SERIES.slice(0, 1) : SERIES).map(({ series, owner }) => ({
        ...{ kind: 'load', x: count, series },
        system: { ...BASE_SYSTEM, processes: count },
        load: { ...BASE_LOAD, owner, rate: isQuick ? QUICK_RATE : BASE_RATE },
      })),
    ),
};

const contention: Dimension = {
  name: 'contention',
  title: 'Waiters for one lock',
  about:
    'each client waits, holds the lock for 1 ms and releases it; 10 JSON WebSockets per process; one etcd shard',
  axis: { label: 'waiting clients', isLog: true },
  points: ({ isQuick }) =>
    [1, 2].flatMap((processes) =>
      (isQuick ? [10] : [10, 100, 900]).map((waiters) => ({
        ...{ kind: 'queue', x: waiters, series: processes === 1 ? 'one process' : `${processes} processes` },
        ...{ waiters, holdMs: 1, system: { ...BASE_SYSTEM, processes } },
      })),
    ),
};

const NAMES = 1_000;

const hotNames: Dimension = {
  name: 'hot-names',
  title: 'Hot names',
  about:
    'non-waiting acquires of 1,000 names with Zipf exponent s; held for 5 ms; rejections count as responses',
  axis: { label: 's (0: uniform)', isLog: false },
  points: ({ isQuick }) => {
    const rate = isQuick ? 2_000 : 10_000;
    return (isQuick ? [0, 1] : [0, 0.5, 1, 1.5]).map((zipf) => ({
      ...{ kind: 'load', x: zipf, series: perSecond(rate), system: BASE_SYSTEM },
      load: { ...BASE_LOAD, opsPerFrame: 1, names: NAMES, rate, zipf },
    }));
  },
};

/** So slow that no op waits for another one's commit. */
const SINGLE = { series: 'one op at a time', load: { ...BASE_LOAD, rate: 20, sockets: 1, opsPerFrame: 1 } };

const distance: Dimension = {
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

const PAUSES = [
  ['compaction-batch-limit', '1000'],
  ['compaction-sleep-interval', '10ms'],
] as const;

const VARIANTS: readonly { readonly series: string; readonly etcd: NonNullable<System['etcd']> }[] = [
  { series: 'as `holdfast up` sets it', etcd: {} },
  { series: 'GOGC=50', etcd: { gogc: 50 } },
  { series: 'GOGC=400', etcd: { gogc: 400 } },
  { series: 'backend-batch-interval 10 ms', etcd: { settings: [['backend-batch-interval', '10ms']] } },
  { series: 'backend-batch-interval 1 s', etcd: { settings: [['backend-batch-interval', '1s']] } },
  { series: "etcd's own compaction pauses", etcd: { settings: PAUSES } },
];

const etcdSettings: Dimension = {
  name: 'etcd-settings',
  title: 'etcd settings',
  about: 'one etcd shard, one process with one worker; frames of 64 ops, 8 sockets',
  axis: { label: 'shards', isLog: false },
  points: ({ isQuick }) =>
    (isQuick ? VARIANTS.slice(0, 2) : VARIANTS).map(({ series, etcd }) => ({
      ...{ kind: 'load', x: 1, series, system: { ...BASE_SYSTEM, etcd } },
      load: { ...BASE_LOAD, rate: isQuick ? QUICK_RATE : BASE_RATE },
    })),
};

const HELD = [0, 10_000, 100_000, 1_000_000, 10_000_000];

const held: Dimension = {
  name: 'held',
  title: 'Names held',
  about: 'these locks stay held while others are acquired and released; one etcd shard, one process',
  axis: { label: 'names held', isLog: false },
  points: ({ isQuick, heldMax }) =>
    (isQuick ? [0, 5_000] : HELD.filter((names) => names <= heldMax)).map((names) => ({
      ...{ kind: 'load', x: names, series: 'with held locks', system: BASE_SYSTEM, held: names },
      load: { ...BASE_LOAD, rate: isQuick ? QUICK_RATE : BASE_RATE },
    })),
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

type Change = { system?: Partial<System>; load?: Partial<Load>; held?: number };

const model: Dimension = {
  name: 'model',
  title: 'Inputs of the capacity model',
  about: 'the baseline is one etcd shard, one process with one worker, and frames of 64 ops',
  axis: { label: 'offered ops/s', isLog: true },
  points: ({ isQuick, heldMax }) =>
    Object.entries<Change>(MODEL_POINTS).map(([series, change]) => {
      const shrunk = (size = 0): number => Math.round(isQuick ? size / 5 : size);
      const load = {
        ...BASE_LOAD,
        names: 32_768,
        ...change.load,
        rate: shrunk(change.load?.rate ?? BASE_RATE),
      };
      const locks = Math.min(shrunk(change.held), heldMax);
      const system = { ...BASE_SYSTEM, ...change.system };
      // Idle systems use CPU time too, so only those whose costs are subtracted run side by side.
      const group = [system.shards, system.processes, system.distanceMs, locks].join();
      return { kind: 'load', x: load.rate, series, system, load, held: locks, group };
    }),
};

/** In the order in which they are measured. */
export const DIMENSIONS: readonly Dimension[] = [
  ...[idle, rate, batch, clients, shards, workers, processes],
  ...[contention, hotNames, distance, etcdSettings, held, model],
];
