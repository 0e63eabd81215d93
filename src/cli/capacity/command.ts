/** `holdfast capacity`: machines and their monthly bill for a load. */
import { fileURLToPath } from 'node:url';
import { LIMITS } from '../../platform/limits.ts';
import { auditNeeds, publishedPerSecond } from './audit.ts';
import { billFor, type Bill } from './bill.ts';
import { NoMachine } from './machines.ts';
import { AUDIT_RATES, LOG_EVENTS_PER_SECOND, MEASURED_AT } from './measured.ts';
import { DEFAULT_LIMITS } from './plan.ts';
import { readPrices, type Prices } from './prices.ts';
import { aligned, printable } from '../client/text.ts';
import { CommandError, Exit } from '../exit.ts';

export interface CapacityOptions {
  readonly ops: number;
  readonly opsPerFrame: number;
  readonly locks: number;
  readonly regions: number;
  readonly standby: 'on' | 'off';
  readonly cache?: boolean;
  readonly audit?: boolean;
  readonly prices?: string;
  readonly json?: boolean;
}

/** The columns of the bill that contain numbers. */
const NUMBERS = [1, 3, 4];
const PRICES = fileURLToPath(new URL('../../../deploy/prices.yaml', import.meta.url));

export function runCapacity(options: CapacityOptions): void {
  const { ops, opsPerFrame, locks, regions, standby, cache = false, audit = false } = options;
  const prices = readPrices(options.prices ?? PRICES);
  const features = { hasStandby: standby === 'on', hasCache: cache, hasAudit: audit };
  let bill: Bill;
  try {
    bill = billFor({ opsPerSecond: ops, opsPerFrame, locks, regions }, prices, features);
  } catch (error) {
    if (error instanceof NoMachine) throw new CommandError(Exit.usage, error.message);
    throw error;
  }
  process.stdout.write(
    options.json ? `${JSON.stringify(jsonOf(bill, prices, options))}\n` : textOf(bill, prices, options),
  );
}

function jsonOf(bill: Bill, prices: Prices, options: CapacityOptions): object {
  const { plan, ...rest } = bill;
  const { standby, cache = false, audit = false } = options;
  return {
    ...{ ...rest, standby, cache, audit },
    ...clusterOf(bill, options),
    latency: { p50Ms: plan.prediction.p50Ms, p95Ms: plan.prediction.p95Ms },
    ...(audit && auditOf(bill)),
    assumptions: assumptionsOf(prices, options),
    ...{ currency: prices.currency, pricesFrom: prices.date },
  };
}

function clusterOf({ plan }: Bill, { audit }: CapacityOptions) {
  const { clusters, shards, processes: owners, lanes: workers, gateways, limit } = plan;
  return {
    clustersPerRegion: clusters,
    cluster: { shards, owners, workers, gateways },
    firstLimit: { what: limit.what, atOpsPerSecond: Math.ceil(Number(limit.atOpsPerSecond.toPrecision(3))) },
    extrapolated: [
      `the CPU time and latency of ${owners} owners on ${counted(shards, 'shard')}, from at most two of each that shared one 2-core machine on ${MEASURED_AT}`,
      'the cost of links, as one frame to each owner for each frame of a client',
      'three etcd members, from one',
      ...(audit ? ["the audit threads' rate, from their CPU time per event"] : []),
    ],
  };
}

function assumptionsOf({ date }: Prices, options: CapacityOptions): string[] {
  const { opsPerFrame, regions, standby, cache, audit } = options;
  const { threadUtilization, distanceMs } = DEFAULT_LIMITS;
  return [
    `Clients send ${counted(opsPerFrame, 'op')} per frame (--ops-per-frame), over WebSocket. Single HTTP requests cost more.`,
    'The ops are spread over many locks. No machine shortens the wait for a lock that is held.',
    `Threads and machines are at most ${100 * threadUtilization} % busy, so the others can serve the load while one machine is down.`,
    `etcd has a fast disk, and is ${distanceMs} ms away.`,
    `TLS, API keys and quotas are on. Standby copies are ${standby} (--standby).`,
    cache
      ? 'Redis serves cached reads. They still count as ops, because the owners serve them while it is down.'
      : 'There is no read cache (--cache).',
    audit ? 'The audit trail is published, with one event per op.' : 'There is no audit trail (--audit).',
    regions === 1
      ? 'There is one region (--regions).'
      : 'Each region serves an equal share of the load. Global locks and the load of a lost region come on top.',
    `Prices are as of ${date}, without traffic, load balancers and backups.`,
  ];
}

function clusterText(bill: Bill, options: CapacityOptions): string[] {
  const { clustersPerRegion: clusters, cluster, firstLimit, extrapolated } = clusterOf(bill, options);
  const { p50Ms, p95Ms } = bill.plan.prediction;
  const parts = [
    `${cluster.owners} owners with ${counted(cluster.workers, 'worker')} each`,
    ...(cluster.gateways > 0 ? [`${cluster.gateways} gateways`] : []),
    `${counted(cluster.shards, 'shard')} of ${DEFAULT_LIMITS.membersPerShard} etcd members`,
  ];
  const perRegion = bill.load.regions > 1 ? ' per region' : '';
  const limit = `First limit: ${firstLimit.what}, at about ${whole(firstLimit.atOpsPerSecond)} ops/s`;
  return [
    `${counted(clusters, 'cluster')}${perRegion}: ${parts.join(', ')}.`,
    `Expected latency of a free lock: P50 ${p50Ms.toFixed(1)} ms, P95 ${p95Ms.toFixed(1)} ms. Check your objective with holdfast slo.`,
    clusters === 1
      ? `${limit}${perRegion}.`
      : `${limit} in the largest supported cluster (${LIMITS.ownersMax} owners, ${LIMITS.shardsMax} shards). So the clusters are independent, and the application must choose one by the lock's name.`,
    `Extrapolated: ${extrapolated.join('; ')} (docs/operating/capacity.md).`,
  ];
}

function auditOf({ load, plan }: Bill) {
  const kafka = Math.round(publishedPerSecond(AUDIT_RATES, plan.processes, plan.shards));
  return {
    auditedOpsPerCluster: { log: LOG_EVENTS_PER_SECOND, kafka },
    // Each region has one topic and one database for all its clusters.
    auditPerRegion: {
      ...auditNeeds(AUDIT_RATES, load.opsPerSecond / load.regions),
      processes: plan.clusters * auditNeeds(AUDIT_RATES, plan.clusterOpsPerSecond).processes,
    },
  };
}

function auditText(bill: Bill): string[] {
  const { auditedOpsPerCluster: most, auditPerRegion: needs } = auditOf(bill);
  return [
    `Audit trail: a cluster of ${bill.plan.processes} owners publishes up to about ${whole(Number(most.kafka.toPrecision(2)))} events/s to Kafka, and a sink stores ${whole(AUDIT_RATES.sinkEventsPerSecond)} in PostgreSQL. A local audit log needs neither, but takes only ${whole(most.log)}, however many processes there are.`,
    `For the trail, each region needs at least ${needs.processes} of its processes, ${counted(needs.partitions, 'partition')}, ${counted(needs.sinks, 'sink')} and ${counted(needs.postgresCores, 'core')} of PostgreSQL. Sinks and PostgreSQL are not in the total.`,
  ];
}

function textOf(bill: Bill, prices: Prices, options: CapacityOptions): string {
  const { load, lines, machines, monthly } = bill;
  const { currency } = prices;
  const rows = [
    ['', 'COUNT', 'UNIT', `${currency} EACH`, `${currency} PER MONTH`, 'BASIS'],
    ...lines.map(({ what, count, unit, eachMonthly, monthly: all, why }) => [
      ...[what, whole(count), unit, eachMonthly.toFixed(2), whole(all), why],
    ]),
    ['total', '', '', '', whole(monthly), ''],
  ];
  return [
    `${whole(load.opsPerSecond)} ops/s and ${counted(load.locks, 'held lock')} in ${counted(load.regions, 'region')} need ${counted(machines, 'machine')}.`,
    '',
    ...aligned(
      rows.map((row) => row.map(printable)),
      NUMBERS,
    ),
    '',
    ...clusterText(bill, options),
    ...(options.audit ? auditText(bill) : []),
    '',
    'Assumptions:',
    ...assumptionsOf(prices, options).map((assumption) => `- ${assumption}`),
    '',
  ].join('\n');
}

function counted(count: number, what: string): string {
  return `${whole(count)} ${what}${count === 1 ? '' : 's'}`;
}

function whole(value: number): string {
  return Math.round(value).toLocaleString('en-US');
}
