/** The measurements behind the docs and the capacity model, and their stored results. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { processors } from '../../loadtest/report/machine.ts';
import { ROOT } from '../../harness/servers/holdfast.ts';
import type { Results } from '../alternatives/patterns/objectives.ts';
import type { Figures } from '../alternatives/table.ts';
import type { Figure } from '../costs/cluster/failover.ts';
import type { FloodFigures } from '../costs/overload/flood.ts';
import type { Report } from '../costs/regions/report.ts';
import type { ApplicationFigures } from '../load/small-application-main.ts';
import type { Compared } from '../runner/interleave.ts';
import { median } from '../../loadtest/results/statistics.ts';
import { medians } from '../costs/scale/medians.ts';
import type { Measured } from '../costs/scale/report.ts';
import { coresNeeded, coresOf } from '../../loadtest/slo/cores.ts';
import type { Outcome } from '../../loadtest/slo/outcome.ts';
import { isMeasured } from '../../loadtest/slo/records.ts';

const ALTERNATIVES = 'holdfast,holdfast-1,etcd-lock,redis-always,redlock-always,postgres-rows';

/**
 * `args` are for `npm run bench`. `keep` selects from the scenario's results, and throws if they are unusable.
 * Only headline and noisy figures have three runs.
 */
export const PARTS = {
  gate: { args: 'slo --only steady,production,peak --warmup 8', keep: profiles },
  cluster: { args: 'slo --only cluster', keep: profiles },
  others: { args: 'slo --only busy,mixed,cached-cluster --warmup 8', keep: profiles },
  quorum: {
    args: 'slo --only steady --members 3 --runs 1 --warmup 8',
    keep: (of: Outcome) => profiles(of, 3),
  },
  stretch: { args: 'slo --only kafka,sockets,rollout --runs 1', keep: profiles },
  direct: { args: 'slo --only cluster,cluster-direct --runs 1', keep: profiles },
  http: { args: 'http --runs 3', keep: compared },
  rollouts: { args: 'held --locks 10000000 --events surge', keep: events },
  held: { args: 'held --locks 10000000 --load-seconds 10 --no-restart', keep: heldLocks },
  regions: { args: 'regions --only latency', keep: distances },
  clients: { args: 'clients --runs 1 --seconds 10', keep: compared },
  'python-caller': { args: 'clients --only Python --callers 1 --seconds 10', keep: compared },
  model: { args: 'scale --only model --seconds 10 --warmup 1.5', keep: points },
  trail: { args: 'trail 63', keep: compared },
  publishers: { args: 'publishers 66667 10 --runs 1 --warmup 12', keep: compared },
  sink: { args: 'sink 2500000 10', keep: moved },
  failover: { args: 'faults --only kill,freeze --runs 3', keep: pauses },
  loaded: { args: 'faults --only loaded --runs 3', keep: pauses },
  alternatives: {
    args: `peers --only ${ALTERNATIVES} --runs 3 --sweep-seconds 0.5 --rate-seconds 10 --warmup-seconds 1.5`,
    keep: services,
  },
  patterns: { args: 'patterns', keep: contended },
  'few-callers': {
    args: 'patterns --only few-callers --release --runs 5 --seconds 1 --warmup 2',
    keep: paired,
  },
  curve: { args: 'overload owners --factors 0.25,0.5,1,2,3 --seconds 5 --warmup 6 --runs 3', keep: floods },
  'region-loss': { args: 'regions --only home-lost,home-isolated --runs 10 --at-once 1', keep: distances },
  'other-region-loss': { args: 'regions --only other-lost', keep: distances },
};

export type PartName = keyof typeof PARTS;
export type Context = {
  command: string;
  at: string;
  host: string;
  node: string;
  /** Of Holdfast. */
  version: string;
  steal?: number;
  runs: number;
  /** Its figures count all ops of all runs, instead of being medians. */
  isPooled?: boolean;
};
export type Result<N extends PartName> = Context & ReturnType<(typeof PARTS)[N]['keep']>;

function compared({ rows }: { rows: Compared[] }) {
  return { runs: rows[0].runs.length, rows };
}

function floods({ rows }: { rows: Compared<FloodFigures>[] }) {
  return { runs: rows[0].runs.length, rows };
}

function events({ rows }: { rows: (ApplicationFigures & { event: string; stopMs: number })[] }) {
  return { runs: 1, rows };
}

function moved({ perSecond, cores, lag }: { perSecond: number; cores: Record<string, number>; lag: number }) {
  if (lag === 0) throw new Error('the sink ran out of events');
  return { runs: 1, perSecond, cores };
}

/** A run dies if a rollout causes an eviction, for example. Its profile is stored as missed. */
function profiles(outcome: Outcome, members = 1) {
  if (outcome.isInterrupted || outcome.isQuick || outcome.members !== members)
    throw new Error(`these are not the results of a complete run with --members ${members}`);
  if (outcome.verdicts.every(({ figures }) => figures === undefined))
    throw new Error(`every run died: ${outcome.verdicts.flatMap(({ died }) => died).join('; ')}`);
  const rows = outcome.verdicts.map((verdict, i) => {
    const { profile: name, figures, ceiling, checks, died, unsafe, inconclusive } = verdict;
    if (unsafe > 0) throw new Error(`${name} was unsafe`);
    const { profile, runs } = outcome.profiles[i];
    const measured = runs.filter(isMeasured);
    const used = measured.map(coresOf);
    const cores = median(used.map(({ main, worker, otherThreads }) => main + worker + otherThreads));
    return {
      name,
      members,
      workers: profile.workers,
      rate: profile.rate,
      figures,
      ceiling,
      cores,
      coresNeeded: coresNeeded(measured, profile.rate),
      checks,
      died: died.length,
      ...(inconclusive && { inconclusive }),
    };
  });
  return { runs: outcome.runs, isPooled: true, versions: outcome.versions, rows };
}

type HeldLocks = Record<'held' | 'bytes' | 'etcdBytes' | 'allMs', number> & {
  load?: Record<'achieved' | 'p50Ms' | 'p95Ms', number>;
};

function heldLocks({ held, bytes, etcdBytes, allMs, load }: HeldLocks) {
  if (load === undefined) throw new Error('the run had no --load-seconds');
  return { runs: 1, held, bytes, etcdBytes, allMs, ...load };
}

function distances({ runs, roundTrips, figures, failures }: Report) {
  if (failures.length > 0) throw new Error(failures.join('; '));
  return { runs, roundTrips, figures };
}

function points({ runs, cores, samples }: Measured) {
  // One run with rejected ops must not exclude its point from the fit.
  return { runs, cores, samples: medians(samples, median) };
}

function pauses({ options, figures }: { options: { runs: number }; figures: Figure[] }) {
  const rows = figures.flatMap(({ fault, times }) => (fault && times ? [{ name: fault, times }] : []));
  return { runs: options.runs, rows };
}

function services({ rows }: { rows: Figures[] }) {
  const bad = rows.find(({ missing }) => missing !== undefined);
  if (bad) throw new Error(`${bad.name}: ${bad.missing}`);
  return { runs: rows[0].runs, rows };
}

function contended(results: Results & { options: Record<'items' | 'runs', number>; failures: string[] }) {
  const { options, rows, growth } = results;
  const idle = rows.find(({ perSecond }) => perSecond === 0);
  if (idle) throw new Error(`${idle.name}: ${idle.library} completed no turn`);
  return { ...paired(results), items: options.items, rows, growth };
}

function paired({
  options,
  pairs = [],
  release,
  failures,
}: Results & { options: { runs: number }; release?: string; failures: string[] }) {
  if (failures.length > 0) throw new Error(failures.join('; '));
  const bad = pairs.find(({ holdfast }) => holdfast.failed + holdfast.lost > 0);
  if (bad) throw new Error(`${bad.name}: calls have failed`);
  return { runs: options.runs, release, pairs };
}

function resultPath(name: PartName): string {
  return join(ROOT, 'bench/figures/results', `${name}.json`);
}

export function readResult<N extends PartName>(name: N): Result<N> {
  return JSON.parse(readFileSync(resultPath(name), 'utf8')) as Result<N>;
}

export function readAuditResults() {
  return { trail: readResult('trail'), publishers: readResult('publishers'), sink: readResult('sink') };
}

/** A replacer for JSON that drops digits which are only noise. */
export function rounded(_: string, value: unknown): unknown {
  if (typeof value !== 'number') return value;
  return value >= 1_000 ? Math.round(value) : Number(value.toPrecision(4));
}

/** Stores the results of `npm run bench -- ARGS`, one row per line. */
export async function store(
  name: PartName,
  args: readonly string[],
  results: Partial<Context>,
): Promise<void> {
  const { at, host = processors(), steal } = results;
  const node = process.version;
  const { version } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8')) as { version: string };
  // Output paths belong to one machine.
  const command = `npm run bench -- ${args.join(' ')}`.replaceAll(/ --(json|out|from)[ =]\S+/g, '');
  const json = JSON.stringify(
    { command, at, host, node, version, steal, ...PARTS[name].keep(results as never) },
    rounded,
  );
  writeFileSync(resultPath(name), `${json.replaceAll(/\{"(name|key|dimension)"/g, '\n$&')}\n`);
}
