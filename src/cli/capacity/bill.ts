/** Machines, disks and the monthly bill for a load, from the model of plan.ts and a list of prices. Pure. */
import { AUDIT_SHARE, publishedPerSecond } from './audit.ts';
import { GIB, hasCoresFor, type Layout, layoutOf, machineFor } from './machines.ts';
import { AUDIT_COSTS, AUDIT_RATES, EVENT_BYTES, SECURED_COSTS, STANDBY_COSTS } from './measured.ts';
import { withExtraCosts } from './model.ts';
import { firstLimitOf, planFor, type Plan, type PlanLimits, reachableLimits } from './plan.ts';
import type { MachinePrice, Prices } from './prices.ts';

export interface Load {
  /** Summed over all regions. */
  readonly opsPerSecond: number;
  /** The ops that a client sends in one WebSocket frame. */
  readonly opsPerFrame: number;
  /** The number of locks held at the same time. */
  readonly locks: number;
  /** Each region has its own deployment and an equal share of the load. */
  readonly regions: number;
}

export interface Features {
  /** Whether each owner keeps a copy of another's locks. */
  readonly hasStandby?: boolean;
  /** Whether each region has a Redis for cached reads. */
  readonly hasCache?: boolean;
  /** Whether the audit trail is published to Kafka. */
  readonly hasAudit?: boolean;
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
  /** The number of machines in all regions. */
  readonly machines: number;
  readonly monthly: number;
}

const HOURS_PER_MONTH = 730;
/** Kafka's replication factor. */
const COPIES = 3;

/** @throws NoMachine */
export function billFor(load: Load, prices: Prices, features: Features = {}): Bill {
  const { hasStandby = true, hasCache = false, hasAudit = false } = features;
  const { opsPerSecond, opsPerFrame, locks, regions } = load;
  const extras = [...(hasStandby ? [STANDBY_COSTS] : []), ...(hasAudit ? [AUDIT_COSTS] : [])];
  const costs = extras.reduce(withExtraCosts, SECURED_COSTS);
  const limits: PlanLimits = {
    ...reachableLimits(SECURED_COSTS),
    opsPerFrame,
    ...(hasAudit && { auditedOpsPerSecond }),
  };
  const plan = planFor(costs, opsPerSecond / regions, limits, locks / regions);
  const layout = layoutOf(plan, locks / regions / plan.clusters, hasStandby, prices);
  const servers = [
    ...clusterLines(layout, plan, regions),
    ...(hasCache ? [machineLine('Redis', regions, machineFor(prices, 1, 0), 'cached reads')] : []),
    ...(hasAudit ? [brokers(load, prices)] : []),
  ];
  const machines = servers.reduce((sum, { count }) => sum + count, 0);
  const lines = [
    ...servers,
    machineDisks(machines, layout.sharedMembers * plan.clusters * regions, prices),
    ...(hasAudit ? [eventDisks(load, prices)] : []),
  ];
  const limit =
    plan.clusters === 1
      ? firstLimitOf(costs, plan, { ...limits, hasCoresFor: (at) => hasCoresFor(layout, at) })
      : plan.limit;
  const monthly = lines.reduce((sum, line) => sum + line.monthly, 0);
  return { load, plan: { ...plan, limit }, lines, machines, monthly };
}

/** One owner may be down. */
function auditedOpsPerSecond(owners: number, shards: number): number {
  return AUDIT_SHARE * publishedPerSecond(AUDIT_RATES, owners - 1, shards);
}

function clusterLines({ machines }: Layout, { clusters, prediction }: Plan, regions: number): BillLine[] {
  return machines.map(({ what, count, machine, coresAt, usedBytes }) =>
    machineLine(
      what,
      count * clusters * regions,
      machine,
      `each uses ${coresAt(prediction).toFixed(1)} of ${machine.processors} cores, and ${(usedBytes / GIB).toFixed(1)} GiB`,
    ),
  );
}

function brokers({ opsPerSecond, regions }: Load, prices: Prices): BillLine {
  const written = (opsPerSecond / regions) * EVENT_BYTES * COPIES;
  const count = Math.max(COPIES, Math.ceil(written / 1e6 / prices.kafkaMegabytesPerSecond));
  const why = `${COPIES} copies; price list: ${prices.kafkaMegabytesPerSecond} MB/s per broker`;
  return machineLine('Kafka brokers', count * regions, machineFor(prices, 1, 0), why);
}

function machineLine(what: string, count: number, { name, hourly }: MachinePrice, why: string): BillLine {
  const eachMonthly = hourly * HOURS_PER_MONTH;
  return { what, count, unit: name, eachMonthly, monthly: count * eachMonthly, why };
}

/** Every grant waits for etcd's disk, so a member that shares a machine still has its own. */
function machineDisks(machines: number, sharedMembers: number, prices: Prices): BillLine {
  const why = `price list: ${prices.diskGib} GiB per machine${sharedMembers > 0 ? ', and a second disk for etcd' : ''}`;
  return disks('disks', (machines + sharedMembers) * prices.diskGib, prices, why);
}

function eventDisks({ opsPerSecond }: Load, prices: Prices): BillLine {
  const size = (opsPerSecond * 3_600 * prices.kafkaHours * EVENT_BYTES * COPIES) / GIB;
  const why = `price list: ${prices.kafkaHours} h in Kafka; measured: ${EVENT_BYTES} bytes per event; ${COPIES} copies`;
  return disks('disks for events', size, prices, why);
}

function disks(what: string, size: number, { diskGibMonthly }: Prices, why: string): BillLine {
  const count = Math.ceil(size);
  return { what, count, unit: 'GiB', eachMonthly: diskGibMonthly, monthly: count * diskGibMonthly, why };
}
