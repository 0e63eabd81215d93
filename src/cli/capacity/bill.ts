/** Machines, disks and the monthly bill for a load, from the model of plan.ts and a list of prices. Pure. */
import { COSTS, EVENT_BYTES, MEMORY } from './measured.ts';
import { DEFAULT_LIMITS, planFor, type Plan } from './plan.ts';
import type { MachinePrice, Prices } from './prices.ts';

export interface Load {
  /** Acquires and releases of all regions together. */
  readonly opsPerSecond: number;
  /** Held at the same time. */
  readonly locks: number;
  /** Each has a deployment of its own, with an equal part of the load. */
  readonly regions: number;
}

export interface BillLine {
  readonly what: string;
  readonly count: number;
  /** The machine, or GiB. */
  readonly unit: string;
  readonly eachMonthly: number;
  readonly monthly: number;
  /** Where count and unit come from. */
  readonly why: string;
}

export interface Bill {
  readonly load: Load;
  /** Of one region. */
  readonly plan: Plan;
  readonly lines: readonly BillLine[];
  readonly monthly: number;
}

/** No machine of the list is large enough. */
export class NoMachine extends Error {
  override readonly name = 'NoMachine';
}

/** What the published design was to cost a month: for 66,667 ops/s, the same optimised, and for 10,000,000. */
export const PUBLISHED = { monthly: 10_500, optimisedMonthly: 6_200, tenMillionMonthly: 400_000 } as const;

const HOURS_A_MONTH = 730;
const GIB = 1024 ** 3;
/** Of a machine's memory that may be in use. */
const MEMORY_SHARE = 0.7;
/** Threads of a process beside its workers that need a processor: the front, and all others together. */
const OTHER_THREADS = 2;
/** Of each event, on as many brokers. */
const COPIES = 3;
/** More were never tried. */
const LOCKS_OF_SHARD_MAX = 10_000_000;

export function billFor(load: Load, prices: Prices): Bill {
  const { regions } = load;
  const plan = planFor(COSTS, load.opsPerSecond / regions);
  const lines = [...machines(load, plan, prices)];
  const count = lines.reduce((sum, line) => sum + line.count, 0);
  const eventsGib = (load.opsPerSecond * 3_600 * prices.kafkaHours * EVENT_BYTES * COPIES) / GIB;
  lines.push(
    disks('disks', count * prices.diskGib, prices, `price list: ${prices.diskGib} GiB a machine`),
    disks(
      'disks for events',
      eventsGib,
      prices,
      `price list: ${prices.kafkaHours} h in Kafka; measured: ${EVENT_BYTES} bytes an event; ${COPIES} copies`,
    ),
  );
  return { load, plan, lines, monthly: lines.reduce((sum, { monthly }) => sum + monthly, 0) };
}

function* machines({ opsPerSecond, locks, regions }: Load, plan: Plan, prices: Prices): Generator<BillLine> {
  const line = (what: string, ofRegion: number, { name, hourly }: MachinePrice, why: string): BillLine => {
    const [count, eachMonthly] = [ofRegion * regions, hourly * HOURS_A_MONTH];
    return { what, count, unit: name, eachMonthly, monthly: count * eachMonthly, why };
  };
  const { processes, lanes: workers, shards } = plan;
  const clusters = Math.max(plan.cells, Math.ceil(locks / regions / shards / LOCKS_OF_SHARD_MAX));
  const locksOfCluster = locks / regions / clusters;
  // One process may be down.
  const processBytes = memoryFor(locksOfCluster / Math.max(1, processes - 1), 'process');
  const inClusters = `in ${counted(clusters, 'cluster')} a region`;
  yield line(
    'Holdfast',
    clusters * processes,
    machineFor(prices, workers + OTHER_THREADS, processBytes),
    `model: ${processes} processes with ${counted(workers, 'lane')} ${inClusters}; measured: ${gib(processBytes)} GiB`,
  );
  const { membersPerShard, memberCores } = DEFAULT_LIMITS;
  const etcdBytes = memoryFor(locksOfCluster / shards, 'etcd');
  yield line(
    'etcd members',
    clusters * shards * membersPerShard,
    machineFor(prices, memberCores, etcdBytes),
    `model: ${counted(shards, 'shard')} of ${membersPerShard} ${inClusters}; measured: ${gib(etcdBytes)} GiB`,
  );
  yield line('Redis', 1, machineFor(prices, 1, 0), 'cached reads; while it is away the owners answer');
  const written = (opsPerSecond / regions) * EVENT_BYTES * COPIES;
  const brokers = Math.max(COPIES, Math.ceil(written / 1e6 / prices.kafkaMegabytesPerSecond));
  const why = `audit trail: ${COPIES} copies; price list: ${prices.kafkaMegabytesPerSecond} MB/s a broker`;
  yield line('Kafka brokers', brokers, machineFor(prices, 1, 0), why);
}

function disks(what: string, size: number, { diskGibMonthly }: Prices, why: string): BillLine {
  const count = Math.ceil(size);
  return { what, count, unit: 'GiB', eachMonthly: diskGibMonthly, monthly: count * diskGibMonthly, why };
}

export function counted(count: number, what: string): string {
  return `${count.toLocaleString('en-US')} ${what}${count === 1 ? '' : 's'}`;
}

function memoryFor(locks: number, of: 'process' | 'etcd'): number {
  const more = Math.max(0, locks - MEMORY.locks);
  return MEMORY[`${of}Bytes`] + more * MEMORY[`${of}BytesPerLock`];
}

/** The cheapest that has enough. @throws NoMachine */
function machineFor({ machines }: Prices, processors: number, bytes: number): MachinePrice {
  const enough = machines.filter(
    (one) => one.processors >= processors && one.memoryGib * GIB * MEMORY_SHARE >= bytes,
  );
  const [cheapest] = enough.sort((a, b) => a.hourly - b.hourly);
  if (cheapest !== undefined) return cheapest;
  throw new NoMachine(
    `no machine in the price list has ${processors} processors and ${gib(bytes / MEMORY_SHARE)} GiB of memory`,
  );
}

function gib(bytes: number): string {
  return (bytes / GIB).toFixed(1);
}
