/** The loads that `compare` runs. A new one needs only an entry here, and a line in the docs. */
import type { LoadRun } from '../load/driver.ts';
import type { RunningSystem, Setup } from '../system/system.ts';
import {
  APPLICATION_LOST,
  APPLICATION_P99,
  COMPLETED,
  CPU,
  type Figure,
  noisy,
  P50,
  P95,
  REJECTED,
  UNBATCHED_CPU,
} from './figures.ts';

/** No server keeps up with this rate, so the number of open requests limits the load. */
export const UNREACHABLE_RATE = 5_000_000;

export interface Row {
  readonly about: string;
  /** The default is one process with one worker, on one etcd member. */
  readonly setup?: Setup;
  readonly load: Omit<LoadRun, 'url' | 'rate' | 'seconds' | 'warmupSeconds'>;
  /** For each version: ops/s, or a multiple of the capacity, which is then measured first. */
  readonly rate: number | { readonly timesCapacity: number };
  /** Factors for a row that needs more time. */
  readonly longer?: { readonly warmup?: number; readonly measured?: number };
  readonly afterWarmup?: (system: RunningSystem) => void;
  readonly figures: readonly Figure[];
}

export const ROWS: Readonly<Record<string, Row>> = {
  steady: {
    about: 'one process below its capacity',
    load: { workload: 'acquire-release' },
    rate: 30_000,
    figures: [CPU, COMPLETED, P50, P95],
  },
  'node-front': {
    about: 'like steady, with --front node',
    setup: { args: ['--front', 'node'] },
    load: { workload: 'acquire-release' },
    rate: 30_000,
    figures: [CPU, COMPLETED, P50, P95],
  },
  saturated: {
    about: "one process at its limit, with the README's requests",
    load: { workload: 'client-example', sockets: 12, inFlight: 8_192 },
    rate: UNREACHABLE_RATE,
    longer: { warmup: 2 },
    figures: [noisy(CPU), noisy(COMPLETED)],
  },
  mixed: {
    about: '80 % reads, near the capacity',
    load: { workload: 'mixed-80-20' },
    rate: { timesCapacity: 0.8 },
    figures: [noisy(CPU), noisy(COMPLETED), P95, REJECTED],
  },
  flood: {
    about: 'twice the capacity from a cold start, beside a small application',
    load: { workload: 'acquire-release' },
    rate: { timesCapacity: 2 },
    // It must outlast the TTL of the application's locks.
    longer: { measured: 1.5 },
    figures: [noisy(CPU), noisy(COMPLETED), APPLICATION_P99, APPLICATION_LOST],
  },
  cluster: {
    about: 'three processes, which forward two thirds of the ops',
    setup: { processes: 3 },
    load: { workload: 'acquire-release', sockets: 9 },
    rate: 10_000,
    figures: [CPU, COMPLETED, P95],
  },
  'saturated-cluster': {
    about: "three owners at their limit, with the README's requests",
    setup: { processes: 3 },
    load: { workload: 'client-example', sockets: 12, inFlight: 12_288 },
    rate: UNREACHABLE_RATE,
    // Six processes compile their code on the same cores, and standbys collect ended tokens for 16 s.
    longer: { warmup: 9, measured: 1.5 },
    figures: [noisy(CPU), noisy(COMPLETED)],
  },
  'flooded-cluster': {
    about: 'three owners, flooded through two gateways',
    setup: { processes: 3, gateways: 2 },
    load: { workload: 'client-example', sockets: 24, names: 300_000 },
    rate: 600_000,
    // As in saturated-cluster, with ten processes.
    longer: { warmup: 9, measured: 2.5 },
    figures: [noisy(CPU), noisy(COMPLETED)],
  },
  'one-op': {
    about: 'frames of one op, on 500 sockets',
    load: { workload: 'acquire-release', opsPerFrame: 1, sockets: 500, names: 10_000 },
    rate: 5_000,
    figures: [UNBATCHED_CPU, COMPLETED],
  },
  http: {
    about: 'one request per op',
    load: { workload: 'acquire-release', protocol: 'http', names: 4_096 },
    rate: 2_000,
    figures: [UNBATCHED_CPU, COMPLETED],
  },
  sessions: {
    about: 'sessions of 500 locks, which are kept alive and ended',
    load: { workload: 'large-sessions' },
    rate: 4_000,
    figures: [noisy(CPU), noisy(COMPLETED), P95],
  },
  contended: {
    about: '500 callers take turns on a semaphore of 100',
    load: { workload: 'busy-semaphore', sockets: 6, inFlight: 500 },
    rate: UNREACHABLE_RATE,
    figures: [noisy(CPU), noisy(COMPLETED)],
  },
  embedded: {
    about: '16 callers on the default embedded shards',
    setup: { store: 'embedded' },
    load: { workload: 'acquire-release', opsPerFrame: 1, sockets: 1, inFlight: 16 },
    rate: UNREACHABLE_RATE,
    figures: [noisy(CPU), noisy(COMPLETED)],
  },
  'slow-shard': {
    about: "a moderate load, while etcd's responses begin to take 100 ms",
    setup: { distanceMs: 1 },
    load: { workload: 'acquire-release' },
    rate: 25_000,
    // A process is lenient until it has served many ops, and a backlog takes seconds to grow.
    longer: { warmup: 3, measured: 1.5 },
    afterWarmup: ({ relays }) => relays[0].setRoundTrip(100),
    figures: [noisy(CPU), COMPLETED, P95, REJECTED],
  },
};
