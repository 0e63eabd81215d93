/** Writes slo.json, slo.html and one SVG file per chart. */
import { existsSync, mkdirSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type Cell, details, pairs } from '../report/page.ts';
import { type Latency, mergeLatencies } from '../results/latency.ts';
import { mebibytes, percent, whole } from '../report/text.ts';
import { overviewFigures, profileFigures } from './figures.ts';
import { membersText } from './members.ts';
import type { Verdict } from './judge.ts';
import type { Outcome } from './outcome.ts';
import { type Counters, isMeasured, type Footprint, type Measurement, type ProfileRuns } from './records.ts';
import {
  failureText,
  HEAD,
  measuredText,
  missedHeading,
  missedText,
  ms,
  rateNotes,
  rowsOf,
  setupText,
  targetName,
  targetText,
  timeText,
  verdictText,
  waitsNotes,
} from './words.ts';
import { type Section, type Table, tableHtml, writeReport } from '../report/report.ts';
import { median, sum } from '../results/statistics.ts';

const TIMES = { p50Ms: 'P50 ms', p95Ms: 'P95 ms', p99Ms: 'P99 ms', p999Ms: 'P99.9 ms', maxMs: 'max ms' };

/** Replaces an earlier report in `out`. Returns the path of the HTML page. */
export function writeSloReport(outcome: Outcome, out: string): string {
  const { profiles, machine, isQuick } = outcome;
  const cores = outcome.cores ?? Number(new Map(machine).get('cores'));
  // The results must survive a failure to draw them.
  mkdirSync(out, { recursive: true });
  writeFileSync(join(out, 'slo.json'), JSON.stringify(outcome));
  removeCharts(join(out, 'figures'));
  const title = isQuick ? 'Holdfast: smoke test of the SLO gate' : 'Holdfast: service levels';
  const sections: Section[] = [
    { heading: 'Verdicts', tables: verdictTables(outcome), charts: overviewFigures(profiles, cores) },
    ...profiles.map((found, i) => profileSection(found, outcome.verdicts[i], isQuick, cores)),
    outcome.target === undefined
      ? { heading: 'Disk, memory and pauses', tables: [resources(outcome)] }
      : { heading: 'Delays in the servers', tables: [delays(outcome)] },
    { heading: 'Versions and settings', html: [settings(outcome)] },
  ];
  const intro = `${setupText(outcome)}\n\n${introOf(outcome)}`;
  return writeReport(out, 'slo', { title, intro, sections, machine }, outcome);
}

/** The folder may also have files of the user. */
function removeCharts(folder: string): void {
  for (const name of existsSync(folder) ? readdirSync(folder) : [])
    if (/(^|-)(percentiles|histogram|throughput|latency|cpu|p95|footprint)\.svg$/.test(name))
      rmSync(join(folder, name));
}

function introOf(outcome: Outcome): string {
  const { isQuick, isInterrupted, passed, verdicts, runs, startedAt, target } = outcome;
  const where =
    target === undefined
      ? 'etcd (with fsync), Holdfast and the load all ran on this one machine.'
      : 'The machine at the end of this page sent load; the servers may be elsewhere.';
  const met = verdicts.filter((verdict) => verdict.met).length;
  const summary = passed
    ? `All ${verdicts.length} profiles met their targets.`
    : `${met} of ${verdicts.length} profiles met their targets.`;
  const quick =
    'This is a smoke test (--quick): rates and durations are far below those of the profiles, so ' +
    `nothing here is a measurement. No target was judged. ${passed ? 'Everything works.' : `${failureText(outcome)}.`}`;
  const counts = verdicts.flatMap(({ skipped, byRun }) => (skipped ? [] : byRun.length));
  const completed = counts.every((count) => count === runs)
    ? `${runs} interleaved runs`
    : `the runs that were completed, of ${runs} planned`;
  const repeated = runs === 1 ? 'Each profile had one run.' : `Figures count all ops of ${completed}.`;
  return [
    isQuick ? quick : summary,
    ...(isInterrupted ? ['The gate was interrupted, so some runs are missing and it has not passed.'] : []),
    `${repeated} ${where} ` +
      'Latency counts from the time at which an op was meant to be sent (open model): a stall delays every op ' +
      `that was due during it. Started ${timeText(startedAt)}.`,
  ].join('\n\n');
}

function verdictTables({ profiles, verdicts, isQuick }: Outcome): Table[] {
  const head = HEAD.toSpliced(-1, 0, 'errors', 'targets');
  const rows = verdicts.flatMap((verdict, i) => {
    const { checks, errors } = verdict;
    const targets = checks.map(targetText).join(', ');
    const measured = profiles[i].runs.some(isMeasured);
    const [judged, ...others] = rowsOf(verdict);
    return [
      [...judged, measured ? errors : '–', targets, verdictCell(verdict, isQuick)],
      ...others.map(([label, ...cells]) => [`– ${label}`, ...cells, '', '', '']),
    ];
  });
  const missed = verdicts.flatMap((verdict) =>
    missedText(verdict).map((what): Cell[] => [
      verdict.profile,
      { text: what, tone: isQuick ? 'quiet' : 'bad' },
    ]),
  );
  const outliers = verdicts.flatMap(({ profile, outliers }) => outliers.map((text) => [profile, text]));
  const tables: Table[] = [
    [['profile', missedHeading(verdicts, isQuick).toLowerCase()], ...missed],
    [['profile', 'rate'], ...verdicts.flatMap((one) => rateNotes(one).map((text) => [one.profile, text]))],
    [['profile', 'waits'], ...verdicts.flatMap((one) => waitsNotes(one).map((text) => [one.profile, text]))],
    [['profile', 'unusual runs'], ...outliers],
  ];
  return [[head, ...rows], ...tables.filter(({ length }) => length > 1)];
}

function verdictCell(verdict: Verdict, isQuick: boolean): Cell {
  const isGood = isQuick ? verdict.worked : verdict.met;
  return { text: verdictText(verdict, isQuick), tone: isGood ? 'good' : 'bad' };
}

function profileSection(found: ProfileRuns, verdict: Verdict, isQuick: boolean, cores: number): Section {
  const { profile, runs, skipped } = found;
  if (skipped) return { heading: `${profile.name}: skipped`, about: `It was skipped, because ${skipped}.` };
  const checks = verdict.checks.map(({ target, bound, measured, met }): Cell[] => [
    targetName(target),
    measuredText({ target, bound, measured, met }, verdict.waits),
    targetText({ target, bound }),
    isQuick || verdict.inconclusive
      ? { text: 'not judged', tone: 'quiet' }
      : { text: met ? 'met' : 'MISSED', tone: met ? 'good' : 'bad' },
  ]);
  const causes = [...verdict.reasons, ...verdict.died.map((how) => `died: ${how}`)];
  if (verdict.unsafe > 0) causes.push(`${verdict.unsafe} safety violations`);
  const measured = runs.filter(isMeasured);
  const about = profile.about.trim() || profile.workload;
  return {
    heading: `${profile.name}: ${verdictText(verdict, isQuick)}`,
    about: `${about[0].toUpperCase()}${about.slice(1)}: ${whole(profile.rate)} ops/s.`,
    tables: [
      ...(causes.length === 0 ? [] : [[['cause'], ...causes.map((text): Cell[] => [{ text, tone: 'bad' }])]]),
      [['', 'measured', 'target', ''], ...checks],
    ],
    charts: profileFigures(found, cores),
    html: [
      details('Every run', tableHtml(everyRun(found, verdict))),
      ...(measured.length === 0 ? [] : [details('By kind of op', byOp(measured))]),
      details('Settings', pairs(settingsOf(found))),
    ],
  };
}

function everyRun({ runs, ceilings }: ProfileRuns, { byRun }: Verdict): Table {
  const row = (name: string, run: ProfileRuns['runs' | 'ceilings'][number]): Cell[] => {
    const start = [`${name}, run ${run.run}`, timeText(run.startedAt)];
    if (!isMeasured(run)) return [...start, { text: `died: ${run.failure}`, tone: 'bad' }];
    const { result } = run;
    const { achieved, latency } = result;
    const judged = byRun.find((one) => one.run === run.run)!;
    const [offered, share, commits = NaN] =
      'commitsPerSecond' in result
        ? [result.offered, achieved / result.offered, result.commitsPerSecond]
        : [judged.offered, judged.share, (run as Measurement).counters?.commitsPerSecond];
    return [...start, whole(offered), percent(share), ...timesOf([latency]), whole(commits)];
  };
  return [
    ['', 'started', 'offered/s', 'achieved', ...Object.values(TIMES), 'commits/s'],
    ...runs.map((run) => row('Holdfast', run)),
    ...ceilings.map((run) => row('ceiling', run)),
  ];
}

/** The percentiles of all these ops together. */
function timesOf(latencies: readonly Latency[]): string[] {
  const fields = Object.keys(TIMES) as (keyof typeof TIMES)[];
  const all = latencies.length === 1 ? latencies[0] : mergeLatencies(latencies);
  return fields.map((field) => ms(all[field]));
}

function byOp(runs: readonly Measurement[]): string {
  const results = runs.map(({ result }) => result);
  const row = (name: string, all: readonly Latency[]): Cell[][] => {
    const used = all.filter(({ count }) => count > 0);
    return used.length === 0 ? [] : [[name, whole(sum(used.map(({ count }) => count))), ...timesOf(used)]];
  };
  const ops = [...new Set(results.flatMap((result) => Object.keys(result.byOp)))];
  const counts = (of: 'errors' | 'refusals'): string =>
    results
      .flatMap((result) => Object.entries(result[of]).map(([code, count]) => `${code} ${count}`))
      .join(', ');
  const table = tableHtml([
    ['op', 'count, all runs', ...Object.values(TIMES)],
    ...ops.flatMap((op) =>
      row(
        op,
        results.flatMap((result) => result.byOp[op] ?? []),
      ),
    ),
    ...row(
      'from a release to the next grant',
      results.map(({ handOff }) => handOff),
    ),
    ...row(
      'send lag of the driver',
      results.map(({ sendLag }) => sendLag),
    ),
  ]);
  return (
    table +
    pairs([
      ['errors', counts('errors') || 'none'],
      ['expected rejections', counts('refusals') || 'none'],
    ])
  );
}

/** The profile's settings, and those that the driver took from the workload. */
function settingsOf({ profile, runs }: ProfileRuns): [string, string][] {
  const { protocol, sockets, opsPerFrame, processes } = runs.find(isMeasured)?.result ?? profile;
  const { targets: _, name: __, about: ___, ...given } = profile;
  const all = Object.entries({ ...given, protocol, sockets, opsPerFrame, processes });
  return all.flatMap(([name, value]) => (value === undefined ? [] : [[name, String(value)]]));
}

function resources({ profiles }: Outcome): Table {
  const rows = profiles.map(({ profile, runs }): Cell[] => {
    const measured = runs.filter(isMeasured);
    if (measured.length === 0) return [profile.name];
    const most = (of: keyof Footprint): string =>
      mebibytes(Math.max(...measured.map(({ footprint }) => footprint?.[of] ?? 0)));
    const all = (of: keyof Counters): number[] => measured.map(({ counters }) => counters?.[of] ?? 0);
    return [
      ...[
        profile.name,
        most('databaseBytes'),
        most('logBytes'),
        most('etcdMemoryBytes'),
        most('holdfastMemoryBytes'),
      ],
      ...[ms(median(all('fsyncMs'))), whole(median(all('commitsPerSecond')))],
      ...[
        ms(sum(all('collectionMs')) / Math.max(1, sum(all('collections')))),
        whole(median(all('collections'))),
      ],
    ];
  });
  const head = [
    ...['profile', 'max database', 'max log', 'etcd memory', 'Holdfast peak memory', 'fsync, mean ms'],
    ...['commits/s', 'main thread GC pause, mean ms', 'GC pauses per run'],
  ];
  return [head, ...rows];
}

function delays({ profiles }: Outcome): Table {
  const rows = profiles.flatMap(({ profile, runs }) =>
    runs.filter(isMeasured).flatMap(({ run, result: { servers } }): Cell[][] => {
      if (!servers?.processes.length) return [[profile.name, run, servers?.failure ?? 'no metrics']];
      return servers.processes.map(({ id, mainMs, workerMs, commitMs }) => [
        profile.name,
        run,
        id,
        ...[mainMs, workerMs, commitMs].map(ms),
      ]);
    }),
  );
  return [['profile', 'run', 'process', 'main thread ms', 'workers ms', 'commit ms'], ...rows];
}

function settings({
  target,
  config,
  runs,
  nodeArgs,
  versions,
  startedAt,
  endedAt,
  members = 1,
}: Outcome): string {
  const ownServers: [string, string][] = [
    ['etcd', `${versions.etcd}, ${membersText(members)}, fsync on`],
    ['Node', versions.node],
    ['Node.js flags', nodeArgs.length === 0 ? 'none' : nodeArgs.join(' ')],
  ];
  return pairs([
    ['Holdfast', `${versions.holdfast}, commit ${versions.commit}`],
    ...(target === undefined ? ownServers : []),
    ['profiles', config],
    ['runs per profile', runs],
    ['started', timeText(startedAt)],
    ['ended', timeText(endedAt)],
  ]);
}
