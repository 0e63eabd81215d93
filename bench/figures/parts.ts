/** The measurements behind the docs and the capacity model, and their stored results. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { processors } from '../../loadtest/report/machine.ts';
import { ROOT } from '../../test/servers/holdfast.ts';
import type { Figures } from '../alternatives/table.ts';
import type { Figure } from '../cluster/failover.ts';
import type { Compared } from '../runner/interleave.ts';
import { median } from '../runner/statistics.ts';
import { medians } from '../scale/medians.ts';
import { isLoadSample } from '../scale/point.ts';
import type { Measured } from '../scale/report.ts';
import { coresOf } from '../slo/cores.ts';
import type { Outcome } from '../slo/outcome.ts';
import { isMeasured } from '../slo/records.ts';

const ALTERNATIVES = 'holdfast,holdfast-1,holdfast-http,etcd-lock,redis-always,redlock-always,postgres-rows';

/** `args` are for `npm run bench`. `keep` selects from the scenario's results, and throws if they are unusable. */
export const PARTS = {
  gate: { args: 'slo --only steady,production,cluster,peak', keep: (of: Outcome) => profiles(of, 1) },
  quorum: { args: 'slo --only steady --members 3', keep: (of: Outcome) => profiles(of, 3) },
  caller: { args: 'caller', keep: compared },
  saturation: { args: 'audit 1200000 4 3 off,no-sent-once,secured,audit,quorum', keep: compared },
  model: { args: 'scale --only model --runs 3 --seconds 2 --warmup 1', keep: points },
  trail: { args: 'trail 6 --runs 3', keep: compared },
  publishers: { args: 'publishers', keep: compared },
  sink: { args: 'sink 1000000 10', keep: moved },
  failover: { args: 'faults --only kill,freeze,loaded --runs 3', keep: pauses },
  alternatives: {
    args: `peers --only ${ALTERNATIVES} --seconds 2 --sweep-seconds 0.5 --rate-seconds 1 --warmup-seconds 1.5`,
    keep: services,
  },
};

export type PartName = keyof typeof PARTS;
export type Context = { command: string; at: string; host: string; steal?: number; runs: number };
export type Result<N extends PartName> = Context & ReturnType<(typeof PARTS)[N]['keep']>;

function compared({ rows }: { rows: Compared[] }) {
  return { runs: rows[0].runs.length, rows };
}

function moved({ perSecond, cores, lag }: { perSecond: number; cores: Record<string, number>; lag: number }) {
  if (lag === 0) throw new Error('the sink ran out of events');
  return { runs: 1, perSecond, cores };
}

function profiles(outcome: Outcome, members: number) {
  if (outcome.isInterrupted || outcome.isQuick || outcome.members !== members)
    throw new Error(`these are not the results of a complete run with --members ${members}`);
  const rows = outcome.verdicts.map(
    ({ profile: name, figures, ceiling, met, errorRate, died, unsafe }, i) => {
      if (died.length + unsafe > 0) throw new Error(`${name} was unsafe or died: ${died.join('; ')}`);
      const { profile, runs } = outcome.profiles[i];
      const used = runs.filter(isMeasured).map(coresOf);
      const cores = median(used.map(({ main, worker, otherThreads }) => main + worker + otherThreads));
      return { name, members, rate: profile.rate, ...figures!, ceiling, cores, errorRate, met };
    },
  );
  return { runs: outcome.runs, versions: outcome.versions, rows };
}

function points({ runs, cores, samples }: Measured) {
  // One run with rejected ops must not exclude its point from the fit.
  return { runs, cores, samples: medians(samples, median).filter(isLoadSample) };
}

function pauses({ options, figures }: { options: { runs: number }; figures: Figure[] }) {
  const rows = figures.flatMap(({ fault, times }) => (fault && times ? [{ name: fault, times }] : []));
  return { runs: options.runs, rows };
}

function services({ rows }: { rows: Figures[] }) {
  const bad = rows.find(({ missing, failed }) => missing !== undefined || failed > 0);
  if (bad) throw new Error(`${bad.name}: ${bad.missing ?? `${bad.failed} requests failed`}`);
  return { runs: rows[0].runs, rows };
}

export function resultPath(name: PartName): string {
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
export function store(name: PartName, args: readonly string[], results: Partial<Context>): void {
  const { at, host = processors(), steal } = results;
  // Output paths belong to one machine.
  const command = `npm run bench -- ${args.join(' ')}`.replaceAll(/ --(json|out|from)[ =]\S+/g, '');
  const json = JSON.stringify({ command, at, host, steal, ...PARTS[name].keep(results as never) }, rounded);
  writeFileSync(resultPath(name), `${json.replaceAll(/\{"(name|key|dimension)"/g, '\n$&')}\n`);
}
