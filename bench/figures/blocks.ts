/** The generated blocks of the docs. Each lies between `<!-- figures:NAME -->` and `<!-- /figures -->`. */
import { digits, markdownTable, whole } from '../../loadtest/report/text.ts';
import { auditNeeds, publishedPerSecond } from '../../src/cli/capacity/audit.ts';
import { holdfastCores } from '../runner/load.ts';
import { median, sum } from '../runner/statistics.ts';
import { check, errorsOf } from '../scale/fit.ts';
import { modelPoints } from '../scale/measure/observe.ts';
import { type Context, readAuditResults, readResult } from './parts.ts';
import { refit, roughly } from './refit.ts';

export const PAGES = [
  'README.md',
  'docs/reference/performance.md',
  'docs/reference/alternatives.md',
  'docs/operating/capacity.md',
];

const PROFILES: Readonly<Record<string, string>> = {
  steady: 'the requests of the example above',
  production: 'with TLS, keys, quotas and audit',
  cluster: 'on three processes',
  peak: 'acquires without options',
};
const MODES: Readonly<Record<string, string>> = {
  off: 'default settings',
  'no-sent-once': "clients that don't send `sentOnce`",
  secured: 'TLS, keys, a rate limit and quotas',
  audit: '`--audit`',
  quorum: 'three etcd members',
};

const times = (...ms: number[]): string => ms.map(digits).join(' / ');
const range = (values: number[]): string => `${whole(Math.min(...values))}–${whole(Math.max(...values))}`;
const percent = (share: number): string => `${whole(100 * share)} %`;
const runsText = (runs: number): string => (runs === 1 ? 'A single run' : `Medians of ${runs} runs`);
const table = (head: string, rows: string[][]): string => markdownTable([head.split(' | '), ...rows]);

function source({ runs, host, steal, command }: Context): string {
  const stolen = steal === undefined ? '' : `, with ${percent(steal)} steal time`;
  return `${runsText(runs)} on ${host}${stolen}: \`${command}\``;
}

function headline(): string[] {
  const [gate, quorum, caller] = [readResult('gate'), readResult('quorum'), readResult('caller')];
  const row = (label: string, { rate, achieved, p50Ms, p95Ms }: (typeof gate.rows)[number]): string[] => [
    label,
    whole(rate),
    whole(achieved),
    times(p50Ms, p95Ms),
  ];
  const named = (name: string, { rows } = gate) => {
    const found = rows.find((one) => one.name === name);
    if (found === undefined) throw new Error(`the stored results lack the profile ${name}`);
    return found;
  };
  const { achieved, p50Ms, p95Ms } = caller.rows[0].median;
  return [
    `${runsText(Math.min(gate.runs, quorum.runs, caller.runs))} on ${gate.host}:`,
    table('workload | target ops/s | completed ops/s | P50 / P95 ms', [
      ...Object.entries(PROFILES).map(([name, about]) => row(`\`${name}\`: ${about}`, named(name))),
      row('`steady` on a quorum of three etcd members', named('steady', quorum)),
      ['one caller, without batches', '', whole(achieved), times(p50Ms, p95Ms)],
    ]),
  ];
}

function levels(): string[] {
  const parts = [readResult('gate'), readResult('quorum')];
  const rows = parts
    .flatMap((part) => part.rows)
    .map(({ name, members, ceiling, ...row }) => [
      ...[`\`${name}\``, String(members), whole(row.achieved), times(row.p50Ms, row.p95Ms, row.p99Ms)],
      ceiling ? times(ceiling.p50Ms, ceiling.p95Ms, ceiling.p99Ms) : '',
      ...[digits(row.cores), row.met ? 'met' : 'missed'],
    ]);
  const head = 'profile | etcd members | ops/s | P50 / P95 / P99 ms | ceiling ms | cores | objective';
  return [table(head, rows), ...parts.map(source)];
}

function caller(result = readResult('caller')): string[] {
  const { achieved, p50Ms, p95Ms } = result.rows[0].median;
  const row = [whole(achieved / 2), whole(achieved), times(p50Ms, p95Ms)];
  return [table('locks/s | ops/s | P50 / P95 ms per op', [row]), source(result)];
}

function saturation(result = readResult('saturation')): string[] {
  const rows = result.rows.map(({ name, median: { achieved }, runs }) => [
    ...[MODES[name] ?? name, whole(achieved), range(runs.map((run) => run['achieved']))],
    digits(achieved / result.rows[0].median['achieved']),
  ]);
  return [table('setup | completed ops/s | range | ratio', rows), source(result)];
}

function failover(result = readResult('failover')): string[] {
  const rows = result.rows.map(({ name, times: ms }) => [name, whole(median(ms)), range(ms)]);
  return [table('fault in one of three processes | pause, ms | range', rows), source(result)];
}

function scaling(result = readResult('model')): string[] {
  const rows = result.samples.map(({ point, achieved, p50Ms, p95Ms, cores, memory }) => [
    ...[point.series, whole(achieved), times(p50Ms, p95Ms)],
    ...[digits(holdfastCores(cores)), digits(cores.etcd), whole(memory.holdfast / 1e6)],
  ]);
  return [table('setup | ops/s | P50 / P95 ms | cores | etcd cores | MB', rows), source(result)];
}

function alternatives(result = readResult('alternatives')): string[] {
  const rows = result.rows.map((row) => [
    ...[row.name, whole(row.opsPerSecond), range([row.slowest, row.fastest]), digits(row.ratio!)],
    times(row.pacedP50Ms, row.pacedP95Ms),
  ]);
  return [
    table('service | ops/s | range | first row ÷ this | P50 / P95 ms at 500 ops/s', rows),
    source(result),
  ];
}

function lead({ rows } = readResult('alternatives')): string[] {
  const rate = (key: string): number => rows.find((row) => row.key === key)!.opsPerSecond;
  const ratio = (key: string): number => Number((rate(key) / rate('etcd-lock')).toPrecision(2));
  return [
    `At saturation, Holdfast completes ${ratio('holdfast')} times the operations of etcd's own lock service, ` +
      `${ratio('holdfast-1')} times with one operation per frame, and ${ratio('holdfast-http')} times over HTTP.`,
  ];
}

function audited(results = readAuditResults()): string[] {
  const { logEventsPerSecond, auditRates: rates } = refit(readResult('model'), results);
  const published = (processes: number): string => whole(roughly(publishedPerSecond(rates, processes)));
  const [one, three] = results.publishers.rows.map(({ median: of }) => digits(of['cpuUsPerEvent']));
  const needs = (ops: number): string[] => {
    const { processes, partitions, sinks, postgresCores } = auditNeeds(rates, ops);
    return [ops, processes, partitions, sinks, postgresCores].map(whole);
  };
  return [
    table('stage | events/s', [
      ['`--audit`, with any number of processes', whole(logEventsPerSecond)],
      [
        '`--kafka`, from etcd into the broker, with 1 / 3 / 6 processes',
        [1, 3, 6].map(published).join(' / '),
      ],
      ['one sink, from the broker into PostgreSQL', whole(rates.sinkEventsPerSecond)],
    ]),
    table('ops/s | processes | partitions | sinks | cores of PostgreSQL', [66_667, 600_000].map(needs)),
    [
      `- The log. ${source(results.trail)}`,
      `- Publishing costs ${one} µs per event in one process, and ${three} µs in three together. ${source(results.publishers)}`,
      `- The sink. ${source(results.sink)}`,
    ].join('\n'),
  ];
}

function costs(model = readResult('model')): string[] {
  const {
    costs: { front, lanes: worker, other, etcd },
    ...fitted
  } = refit(model, readAuditResults());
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

/** Each returns its paragraphs. */
const BLOCKS: Readonly<Record<string, () => string[]>> = {
  ...{ headline, levels, caller, saturation, failover, scaling, alternatives, lead, audited, costs },
  pauses: () => failover().slice(0, 1),
};

export function withFigures(page: string): string {
  return page.replaceAll(/(<!-- figures:(\w+) -->).*?(<!-- \/figures -->)/gs, (_, open, name, close) => {
    if (!Object.hasOwn(BLOCKS, name)) throw new Error(`there is no block of figures named ${name}`);
    return [open, ...BLOCKS[name](), close].join('\n\n');
  });
}
