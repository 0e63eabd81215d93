/** `npm run bench -- compare [commit or folder]`: whether this checkout is slower than another version. */
import { InvalidArgumentError } from 'commander';
import { aligned, digits, whole } from '../../loadtest/report/text.ts';
import { printToStderr as say } from '../../src/cli/dev/programs/provide.ts';
import type { Cluster } from '../../harness/servers/cluster.ts';
import { LATEST_RELEASE } from '../../harness/servers/release.ts';
import { number, runScenario, scenarioCommand } from '../runner/scenario.ts';
import { runDuet } from './duet.ts';
import type { Observation } from './figures.ts';
import { type Row, ROWS, UNREACHABLE_RATE } from './rows.ts';
import { isSlower, judgeFigure, nextToRun, type Series } from './schedule.ts';
import { tableOf } from './table.ts';
import { type Pair, RUNS_MIN } from './verdict.ts';
import { thisCheckout, versionOf } from '../runner/versions.ts';

const EXIT_SLOWER = 1;
const EXIT_NO_RESULT = 2;

const OPEN_AT_CAPACITY = 16_384;

const HELP = `
Rows:
${aligned(Object.entries(ROWS).map(([name, { about }]) => [`  ${name}`, about]))}

Exits with ${EXIT_SLOWER} if a figure is clearly worse, and with ${EXIT_NO_RESULT} if the comparison could not be made.`;

const command = scenarioCommand('compare')
  .argument('[commit or folder]', 'the baseline; a folder must be built', LATEST_RELEASE)
  .option('--candidate <commit or folder>', 'judge this version instead of the checkout')
  .option('--only <row,…>', 'run only these rows', rowNames)
  .option('--runs <n>', `the most runs of a row; a verdict needs ${RUNS_MIN}`, count, 10)
  .option('--minutes <n>', `after this time, no row gets more than ${RUNS_MIN} runs`, number, 9)
  .option('--seconds <s>', 'the measured time of a run', positive, 6)
  .option('--warmup <s>', 'the load before the measured time', positive, 2)
  .addHelpText('after', HELP)
  .exitOverride(({ exitCode }) => process.exit(exitCode === 0 ? 0 : EXIT_NO_RESULT))
  .parse();
const options = command.opts<
  Record<'runs' | 'minutes' | 'seconds' | 'warmup', number> & { candidate?: string; only?: string[] }
>();

function rowNames(text: string): string[] {
  const names = [...new Set(text.split(','))];
  if (names.every((name) => Object.hasOwn(ROWS, name))) return names;
  throw new InvalidArgumentError(`Allowed: ${Object.keys(ROWS).join(', ')}.`);
}

function positive(text: string): number {
  if (Number(text) > 0 && Number(text) <= 600) return Number(text);
  throw new InvalidArgumentError('Allowed: a number above 0, up to 600.');
}

function count(text: string): number {
  if (/^[1-9]\d*$/.test(text)) return Number(text);
  throw new InvalidArgumentError('Allowed: a whole number of 1 or more.');
}

/** The capacity is that of the faster version, while both run. */
async function rateOf(cluster: Cluster, programs: Pair<string>, row: Row): Promise<number> {
  if (typeof row.rate === 'number') return row.rate;
  const closedLoop = { ...row, load: { ...row.load, names: OPEN_AT_CAPACITY }, figures: [] };
  const pace = { rate: UNREACHABLE_RATE, warmupSeconds: options.warmup * 1.5, seconds: options.seconds / 3 };
  const observations = await runDuet(cluster, programs, closedLoop, pace);
  return Math.ceil(row.rate.timesCapacity * Math.max(1, ...observations.map(({ completed }) => completed)));
}

async function addRun(cluster: Cluster, programs: Pair<string>, series: Series, rate: number): Promise<void> {
  const { name, figures, runs } = series;
  const row = ROWS[name];
  const { warmup = 1, measured = 1 } = row.longer ?? {};
  const pace = { rate, warmupSeconds: options.warmup * warmup, seconds: options.seconds * measured };
  // Starting first must favour neither version.
  const inTurn = <T>([a, b]: readonly T[]): Pair<T> => (runs.length % 2 === 0 ? [a, b] : [b, a]);
  const run: Pair<Observation> = inTurn(await runDuet(cluster, inTurn(programs), row, pace));
  runs.push(run);
  const values = figures.map(
    ({ title, field }) => `${title} ${run.map((one) => digits(one[field])).join(' / ')}`,
  );
  say(`${name} at ${whole(rate)} ops/s, run ${runs.length}: ${values.join('; ')}`);
}

async function compare(cluster: Cluster): Promise<object> {
  if (process.platform !== 'linux') throw new Error('it needs Linux, because it reads CPU times from /proc');
  const baseline = await versionOf(command.processedArgs[0] as string);
  const candidate = await (options.candidate === undefined ? thisCheckout() : versionOf(options.candidate));
  const programs = [candidate.program, baseline.program] as const;
  const names = options.only ?? Object.keys(ROWS);
  const all = names.map((name): Series => ({ name, figures: ROWS[name].figures, runs: [] }));
  const lateAt = performance.now() + options.minutes * 60_000;
  const budget = { runsMax: options.runs, isLate: () => performance.now() > lateAt };
  const rates: Record<string, number> = {};
  for (let series; (series = nextToRun(all, budget));) {
    rates[series.name] ??= await rateOf(cluster, programs, ROWS[series.name]);
    await addRun(cluster, programs, series, rates[series.name]);
  }

  console.log(tableOf(all, [candidate.name, baseline.name]));
  const slower = all.filter(isSlower).map(({ name }) => name);
  if (slower.length > 0) {
    say(`${candidate.name} is slower than ${baseline.name} in: ${slower.join(', ')}`);
    process.exitCode = EXIT_SLOWER;
  }
  const rows = all.map((series) => ({
    name: series.name,
    rate: rates[series.name],
    figures: Object.fromEntries(series.figures.map((figure) => [figure.field, judgeFigure(series, figure)])),
    runs: series.runs,
  }));
  return { candidate: candidate.name, baseline: baseline.name, rows };
}

await runScenario(command, compare).catch((error: Error) => {
  say(`compare: ${error.message}`);
  // Exiting also ends the drivers.
  process.exit(EXIT_NO_RESULT);
});
