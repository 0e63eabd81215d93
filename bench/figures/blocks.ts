/** The generated blocks of the docs. Each lies between `<!-- figures:NAME -->` and `<!-- /figures -->`. */
import { join } from 'node:path';
import { digits, whole } from '../../loadtest/report/text.ts';
import { auditNeeds, publishedPerSecond } from '../../src/cli/capacity/audit.ts';
import { billFor } from '../../src/cli/capacity/bill.ts';
import { readPrices } from '../../src/cli/capacity/prices.ts';
import { ROOT } from '../../harness/servers/holdfast.ts';
import { sum } from '../../loadtest/results/statistics.ts';
import { check, errorsOf } from '../costs/scale/fit.ts';
import { modelPoints } from '../costs/scale/observe.ts';
import { clients } from './clients.ts';
import { callers, headline } from './headline.ts';
import { direct, profiles, readGoals, readLevels } from './levels.ts';
import { curve } from './overload.ts';
import { readAuditResults, readResult } from './parts.ts';
import { fewCallers, patterns, smallClients } from './patterns.ts';
import { availability, failover, regionLoss, rollouts } from './pauses.ts';
import { refit, roughly } from './refit.ts';
import { count, errorsText, method, percent, source, table, times, withRange } from './text.ts';

export const PAGES = [
  'README.md',
  'bench/README.md',
  'docs/reference/performance.md',
  'docs/reference/alternatives.md',
  'docs/operating/capacity.md',
];

function cases(): string[] {
  const [held, regions] = [readResult('held'), readResult('regions')];
  const latency = ({ p50Ms, p95Ms }: Partial<Record<'p50Ms' | 'p95Ms', number>>): string =>
    `P50 / P95 ${times(p50Ms!, p95Ms!)} ms`;
  const roundTrips = Object.values(regions.roundTrips).map(whole).join(', ');
  return [
    [
      `- **${whole(held.held)} held locks**, which are not being renewed, use ${digits(held.bytes / 1e9)} GB, and ${digits(held.etcdBytes / 1e9)} GB in two etcd shards. ` +
        `Beside them, \`steady\` completes ${count(held.achieved)} ops/s at ${latency(held)}. ` +
        `Loading all without a standby copy takes ${digits(held.allMs / 1_000)} s. ${source(held)}`,
      `- **Three simulated regions**, with round trips of ${roundTrips} ms. ${source(regions)}`,
      ...regions.figures.map(({ what, value }) => `  - ${what}: ${count(value)} ms`),
    ].join('\n'),
  ];
}

function http(result = readResult('http')): string[] {
  const rows = result.rows.map(({ name, median: of }) => [
    `\`--front ${name}\``,
    count(of['achieved']) + errorsText(of['errorRate']),
    times(of['p50Ms'], of['p95Ms']),
  ]);
  return [table('front end | ops/s | P50 / P95 ms', rows), source(result)];
}

function alternatives(result = readResult('alternatives')): string[] {
  const rows = result.rows.map(({ name, failed, ratio, ...row }) => [
    name + (failed > 0 ? ` (**${whole(failed)} requests failed**)` : ''),
    withRange(row.opsPerSecond, [row.slowest, row.fastest]),
    digits(ratio!),
    times(row.pacedP50Ms, row.pacedP95Ms),
  ]);
  return [table('service | ops/s | first row ÷ this | P50 / P95 ms at 500 ops/s', rows), method(result)];
}

function audited(results = readAuditResults()): string[] {
  const { logEventsPerSecond, auditRates: rates } = refit(readResult('model'), results, readResult('held'));
  const published = (owners: number): string => whole(roughly(publishedPerSecond(rates, owners, 1)));
  const [one, three] = results.publishers.rows.map(({ median: of }) => digits(of['cpuUsPerEvent']));
  const needs = (ops: number): string[] => {
    const { processes, partitions, sinks, postgresCores } = auditNeeds(rates, ops);
    return [ops, processes, partitions, sinks, postgresCores].map(whole);
  };
  return [
    table('stage | events/s', [
      ['`--audit`, with any number of processes', whole(logEventsPerSecond)],
      ['`--kafka`, per shard with 1 / 2 / 4 owners', [1, 2, 4].map(published).join(' / ')],
      ['one sink, from the broker into PostgreSQL', whole(rates.sinkEventsPerSecond)],
    ]),
    table('ops/s | owners | partitions | sinks | cores of PostgreSQL', [66_667, 600_000].map(needs)),
    `Publishing costs ${one} µs per event in one process, and ${three} µs in three together. ` +
      method(...Object.values(results)),
  ];
}

function costs(model = readResult('model')): string[] {
  const {
    costs: { front, lanes: worker, other, etcd },
    ...fitted
  } = refit(model, readAuditResults(), readResult('held'));
  const errors = errorsOf(check(modelPoints(model.samples, model.cores)), 'unseen');
  return [
    table('CPU time of Holdfast and one etcd member | µs', [
      ['per commit', digits(front.round + worker.commit + etcd.commit)],
      ['per frame', digits(front.frame)],
      ['per op', digits(front.op + worker.op + other.op + etcd.op)],
      ['more for a forwarded op', digits(front.forward)],
      ['more per op with TLS, keys and quotas', digits(sum(Object.values(fitted.securedCosts)))],
      ['more per op with the audit trail', digits(sum(Object.values(fitted.auditCosts)))],
    ]),
    `For a point that is left out of the fit, the median error is ${percent(errors.p50)} for P50 ` +
      `and ${percent(errors.cores)} for CPU time.`,
  ];
}

function bill(prices = readPrices(join(ROOT, 'deploy/prices.yaml'))): string[] {
  const load = { opsPerSecond: 66_667, opsPerFrame: 1, locks: 10_000_000, regions: 3 };
  const { monthly, machines } = billFor(load, prices, { hasCache: true, hasAudit: true });
  return [
    `The full set-up in three regions costs **${whole(monthly)} ${prices.currency} per month** at 66,667 ops/s, ` +
      `on ${machines} machines, without traffic, sinks and PostgreSQL: ` +
      '`holdfast capacity --ops 66667 --locks 10M --regions 3 --cache --audit`.',
  ];
}

/** Each returns its paragraphs. */
const BLOCKS: Readonly<Record<string, () => string[]>> = {
  ...{ cases, failover, availability, alternatives, audited, costs, bill },
  callers,
  headline,
  clients,
  http,
  levels: () => profiles(readLevels()),
  goals: () => profiles(readGoals()),
  direct,
  patterns,
  fewCallers,
  smallClients,
  rollouts,
  curve: () => curve(readResult('curve')),
  regionLoss: () => regionLoss(readResult('region-loss')),
};

export function withFigures(page: string): string {
  return page.replaceAll(/(<!-- figures:(\w+) -->).*?(<!-- \/figures -->)/gs, (_, open, name, close) => {
    if (!Object.hasOwn(BLOCKS, name)) throw new Error(`there is no block of figures named ${name}`);
    return [open, ...BLOCKS[name](), close].join('\n\n');
  });
}
