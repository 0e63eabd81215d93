/** Machines, disks and the monthly bill for a load, from the model of plan.ts and a list of prices. Pure. */
import { LIMITS } from '../../platform/limits.ts';
import { AUDIT_SHARE, publishedPerSecond } from './audit.ts';
import { AUDIT_RATES, EVENT_BYTES, MEMORY, PRODUCTION_COSTS, STANDBY_COSTS } from './measured.ts';
import { withExtraCosts } from './model.ts';
import { DEFAULT_LIMITS, OTHER_THREADS, planFor, type Plan, reachableLimits } from './plan.ts';
import type { MachinePrice, Prices } from './prices.ts';

export interface Load {
  /** Acquires and releases, summed over all regions. */
  readonly opsPerSecond: number;
  /** The number of locks held at the same time. */
  readonly locks: number;
  /** Each region has its own deployment and an equal share of the load. */
  readonly regions: number;
}

export interface BillLine {
  readonly what: string;
  readonly count: number;
  /** The machine type, or GiB. */
  readonly unit: string;
  readonly eachMonthly: number;
  readonly monthly: number;
  /** How `count` and `unit` were derived. */
  readonly why: string;
}

export interface Bill {
  readonly load: Load;
  /** The plan for one region. */
  readonly plan: Plan;
  readonly lines: readonly BillLine[];
  readonly monthly: number;
}

/** No machine of the list is large enough. */
export class NoMachine extends Error {
  override readonly name = 'NoMachine';
}

/**
 * Reference estimates of the monthly cost: for 66,667 ops/s, for that load after optimisation, and for
 * 10,000,000 ops/s.
 */
export const PUBLISHED = { monthly: 10_500, optimisedMonthly: 6_200, tenMillionMonthly: 400_000 } as const;

const HOURS_PER_MONTH = 730;
const GIB = 1024 ** 3;
/** The share of a machine's memory that may be used. */
const MEMORY_SHARE = 0.7;
/** Kafka's replication factor. */
const COPIES = 3;

/** @param hasStandby whether each owner keeps a copy of another's locks */
export function billFor(load: Load, prices: Prices, hasStandby = true): Bill {
  const { regions } = load;
  const costs = hasStandby ? withExtraCosts(PRODUCTION_COSTS, STANDBY_COSTS) : PRODUCTION_COSTS;
  // One owner may be down.
  const auditedOpsPerSecond = (owners: number, shards: number): number =>
    AUDIT_SHARE * publishedPerSecond(AUDIT_RATES, owners - 1, shards);
  const limits = { ...reachableLimits(PRODUCTION_COSTS), auditedOpsPerSecond };
  const plan = planFor(costs, load.opsPerSecond / regions, limits, load.locks / regions);
  const lines = [...machines(load, plan, prices, hasStandby)];
  const count = lines.reduce((sum, line) => sum + line.count, 0);
  const eventsGib = (load.opsPerSecond * 3_600 * prices.kafkaHours * EVENT_BYTES * COPIES) / GIB;
  lines.push(
    disks('disks', count * prices.diskGib, prices, `price list: ${prices.diskGib} GiB per machine`),
    disks(
      'disks for events',
      eventsGib,
      prices,
      `price list: ${prices.kafkaHours} h in Kafka; measured: ${EVENT_BYTES} bytes per event; ${COPIES} copies`,
    ),
  );
  return { load, plan, lines, monthly: lines.reduce((sum, { monthly }) => sum + monthly, 0) };
}

function* machines(
  { opsPerSecond, locks, regions }: Load,
  plan: Plan,
  prices: Prices,
  hasStandby: boolean,
): Generator<BillLine> {
  const line = (what: string, ofRegion: number, { name, hourly }: MachinePrice, why: string): BillLine => {
    const [count, eachMonthly] = [ofRegion * regions, hourly * HOURS_PER_MONTH];
    return { what, count, unit: name, eachMonthly, monthly: count * eachMonthly, why };
  };
  const { clusters, processes, lanes: workers, shards, gateways } = plan;
  const locksOfCluster = locks / regions / clusters;
  // One owner may be down.
  const share = Math.min(1, (hasStandby ? 2 : 1) / (processes - 1));
  const ownerBytes = memoryFor(share * locksOfCluster, 'process');
  const inClusters = `in ${counted(clusters, 'cluster')} per region`;
  yield line(
    'Holdfast',
    clusters * processes,
    machineFor(
      prices,
      workers + OTHER_THREADS,
      ownerBytes,
      // Without a copy, an owner still keeps room to succeed another.
      hasStandby ? LIMITS.standbyLoadMemoryShare : MEMORY_SHARE / 2,
    ),
    `model: ${processes} owners with ${counted(workers, 'worker')} ${inClusters}; measured: ${gib(ownerBytes)} GiB${hasStandby ? ' with a standby copy' : ''}`,
  );
  if (gateways > 0) {
    const machine = machineFor(prices, OTHER_THREADS, MEMORY.processBytes);
    yield line(
      'Holdfast gateways',
      clusters * gateways,
      machine,
      `model: ${gateways} gateways ${inClusters}`,
    );
  }
  const { membersPerShard, memberCores } = DEFAULT_LIMITS;
  const etcdBytes = memoryFor(locksOfCluster / shards, 'etcd');
  yield line(
    'etcd members',
    clusters * shards * membersPerShard,
    machineFor(prices, memberCores, etcdBytes),
    `model: ${counted(shards, 'shard')} of ${membersPerShard} ${inClusters}; measured: ${gib(etcdBytes)} GiB`,
  );
  yield line('Redis', 1, machineFor(prices, 1, 0), 'cached reads; while it is down, the owners serve them');
  const written = (opsPerSecond / regions) * EVENT_BYTES * COPIES;
  const brokers = Math.max(COPIES, Math.ceil(written / 1e6 / prices.kafkaMegabytesPerSecond));
  const why = `audit trail: ${COPIES} copies; price list: ${prices.kafkaMegabytesPerSecond} MB/s per broker`;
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

/** Returns the cheapest machine that is large enough. @throws NoMachine */
function machineFor(
  { machines }: Prices,
  processors: number,
  bytes: number,
  memoryShare = MEMORY_SHARE,
): MachinePrice {
  const enough = machines.filter(
    (one) => one.processors >= processors && one.memoryGib * GIB * memoryShare >= bytes,
  );
  const [cheapest] = enough.sort((a, b) => a.hourly - b.hourly);
  if (cheapest !== undefined) return cheapest;
  throw new NoMachine(
    `no machine in the price list has ${processors} processors and ${gib(bytes / memoryShare)} GiB of memory`,
  );
}

function gib(bytes: number): string {
  return (bytes / GIB).toFixed(1);
}
