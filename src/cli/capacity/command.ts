/** `holdfast capacity`: machines and their monthly bill for a load. */
import { fileURLToPath } from 'node:url';
import { LIMITS } from '../../platform/limits.ts';
import { auditNeeds, publishedPerSecond } from './audit.ts';
import { billFor, counted, NoMachine, PUBLISHED, type Bill } from './bill.ts';
import { AUDIT_RATES, LOG_EVENTS_PER_SECOND, MEASURED_AT } from './measured.ts';
import { readPrices, type Prices } from './prices.ts';
import { aligned, printable } from '../client/text.ts';
import { CommandError, Exit } from '../exit.ts';

export interface CapacityOptions {
  readonly ops: number;
  readonly locks: number;
  readonly regions: number;
  readonly standby: 'on' | 'off';
  readonly prices?: string;
  readonly json?: boolean;
}

/** The columns of the bill that contain numbers. */
const NUMBERS = [1, 3, 4];
const PRICES = fileURLToPath(new URL('../../../deploy/prices.yaml', import.meta.url));

export function runCapacity({
  ops,
  locks,
  regions,
  standby,
  prices: path = PRICES,
  json,
}: CapacityOptions): void {
  const prices = readPrices(path);
  let bill: Bill;
  try {
    bill = billFor({ opsPerSecond: ops, locks, regions }, prices, standby === 'on');
  } catch (error) {
    if (error instanceof NoMachine) throw new CommandError(Exit.usage, error.message);
    throw error;
  }
  const { plan: _, ...rest } = bill;
  const { currency, date } = prices;
  process.stdout.write(
    json
      ? `${JSON.stringify({ ...rest, standby, ...clusterOf(bill), ...auditOf(bill), currency, pricesFrom: date, published: { ...PUBLISHED, currency: 'USD' } })}\n`
      : textOf(bill, prices, standby),
  );
}

function clusterOf({ plan }: Bill) {
  const { clusters, shards, processes: owners, lanes: workers, gateways, limit } = plan;
  return {
    clustersPerRegion: clusters,
    cluster: { shards, owners, workers, gateways },
    firstLimit: { what: limit.what, atOpsPerSecond: Math.ceil(Number(limit.atOpsPerSecond.toPrecision(3))) },
    extrapolated: [
      `the CPU time and latency of ${owners} owners on ${counted(shards, 'shard')}, from at most two of each that shared one 2-core machine on ${MEASURED_AT}`,
      'the cost of links, as one frame to each owner for each frame of a client',
      'three etcd members, from one',
      "the audit threads' rate, from their CPU time per event",
    ],
  };
}

function clusterText(bill: Bill): string[] {
  const { clustersPerRegion: clusters, firstLimit, extrapolated } = clusterOf(bill);
  const limit = `First limit: ${firstLimit.what}, at about ${whole(firstLimit.atOpsPerSecond)} ops/s`;
  return [
    clusters === 1
      ? `${limit} per region. One cluster per region is enough.`
      : `${limit} in the largest supported cluster (${LIMITS.ownersMax} owners, ${LIMITS.shardsMax} shards). So each region needs ${clusters} independent clusters, and the application must choose one by the lock's name.`,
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
    `Audit trail: a cluster of ${bill.plan.processes} owners publishes up to about ${whole(Number(most.kafka.toPrecision(2)))} events/s with --kafka, which this estimate assumes, and a sink stores ${whole(AUDIT_RATES.sinkEventsPerSecond)} in PostgreSQL. With --audit the limit is ${whole(most.log)}, however many processes there are.`,
    `For the trail, each region needs at least ${needs.processes} of its processes, ${counted(needs.partitions, 'partition')}, ${counted(needs.sinks, 'sink')} and ${counted(needs.postgresCores, 'core')} of PostgreSQL. Sinks and PostgreSQL are not in the total.`,
  ];
}

function textOf(bill: Bill, { currency, date }: Prices, standby: CapacityOptions['standby']): string {
  const { load, plan, lines, monthly } = bill;
  const rows = [
    ['', 'COUNT', 'UNIT', `${currency} EACH`, `${currency} PER MONTH`, 'BASIS'],
    ...lines.map(({ what, count, unit, eachMonthly, monthly: all, why }) => [
      ...[what, whole(count), unit, eachMonthly.toFixed(2), whole(all), why],
    ]),
    ['total', '', '', '', whole(monthly), ''],
  ];
  const { regions, opsPerSecond, locks } = load;
  const { p50Ms, p95Ms } = plan.prediction;
  return [
    `${whole(opsPerSecond)} acquires and releases per second, ${whole(locks)} locks held, ${counted(regions, 'region')}${regions > 1 ? ' with an equal share each' : ''}`,
    '',
    ...aligned(
      rows.map((row) => row.map(printable)),
      NUMBERS,
    ),
    '',
    `Reference estimate: ${whole(PUBLISHED.monthly)} USD per month for 66,667 ops/s, ${whole(PUBLISHED.optimisedMonthly)} optimised, ${whole(PUBLISHED.tenMillionMonthly)} for 10,000,000.`,
    `Expected latency: P50 ${p50Ms.toFixed(1)} ms, P95 ${p95Ms.toFixed(1)} ms.`,
    ...clusterText(bill),
    `The estimate includes TLS, API keys, quotas, the audit trail${standby === 'on' ? ", the standby's memory and CPU time" : ''} and forwarding between processes.`,
    ...auditText(bill),
    `Prices as of ${date}. Traffic between zones and regions, load balancers and backups are not included.`,
    '',
  ].join('\n');
}

function whole(value: number): string {
  return Math.round(value).toLocaleString('en-US');
}
