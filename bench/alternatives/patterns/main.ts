/**
 * `npm run bench -- patterns`: callers that compete, through the public API of the TypeScript client and of
 * redis-semaphore, redlock and etcd's lock service. Every service syncs to disk before it responds. The exit code
 * is 1 if a row can't be measured, or a call of Holdfast fails. A missed objective is only printed.
 */
import { execFile, type ExecFileException } from 'node:child_process';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { aligned } from '../../../loadtest/report/text.ts';
import { printToStderr as say } from '../../../src/cli/dev/programs/provide.ts';
import { LATEST_RELEASE, provideRelease } from '../../../harness/servers/release.ts';
import { recordsText, recordText } from '../../../loadtest/report/report.ts';
import { interleave } from '../../runner/interleave.ts';
import { namesAmong, number, runScenario, scenarioCommand } from '../../runner/scenario.ts';
import { type LoopRow, type LoopTask, summaryOf } from './closed-loop.ts';
import { type GrowthName, type GrowthRow, GROWTHS, type GrowthTask } from './growth.ts';
import { LIBRARIES, type LibraryName } from './libraries.ts';
import { objectivesOf } from './objectives.ts';
import { measurePairs, type PairRow } from './pairs.ts';
import { type Pattern, type PatternName, PATTERNS } from './patterns.ts';
import { measureProgram } from './programs.ts';
import { startServers } from './servers.ts';

interface Options extends Record<'seconds' | 'warmup' | 'items' | 'processes' | 'runs', number> {
  readonly only?: readonly string[];
  readonly workers?: number;
  readonly release?: true;
  readonly libraries: readonly LibraryName[];
}

const CHILD = fileURLToPath(new URL('./child.ts', import.meta.url));
/** A row is ended if it takes this much longer than it should. */
const OVERTIME_SECONDS = 120;
const LOOP_NAMES = Object.keys(PATTERNS) as PatternName[];
const PAIR_NAMES = LOOP_NAMES.filter((name) => (PATTERNS[name] as Pattern).storage);
/** The rows of the group `few-callers`, which the README shows in part. */
const FEW_CALLERS: readonly string[] = PAIR_NAMES.filter((name) => !/^(binary|http|python)-/.test(name));
const PAIRED: readonly LibraryName[] = ['holdfast', 'redis-semaphore'];
const GROWTH_NAMES = Object.keys(GROWTHS) as GrowthName[];
const LIBRARY_NAMES = Object.keys(LIBRARIES);
const ROWS = [
  ...LOOP_NAMES.map((name) => [name, PATTERNS[name].title]),
  ...GROWTH_NAMES.map((name) => [name, "the client's CPU time per item, at --items and ten times as many"]),
  ['few-callers', 'the rows default-…, c-…, slow-… and replicated-…'],
];

const command = scenarioCommand('patterns')
  .option('--only <row,…>', 'the rows to measure (default: all)', namesAmong(ROWS.map(([name]) => name)))
  .option('--libraries <name,…>', 'the libraries to measure', namesAmong(LIBRARY_NAMES), LIBRARY_NAMES)
  .option('--seconds <s>', 'measured time of each row', number, 3)
  .option('--warmup <s>', 'unmeasured time before it', number, 2)
  .option('--items <n>', 'the smaller size for the CPU time per item', number, 2_000)
  .option('--processes <n>', 'processes of Holdfast', number, 1)
  .option('--workers <n>', 'workers of Holdfast in the rows that take turns (default: 1)', number)
  .option('--release', 'let the latest release, with its own clients, take turns too')
  .option('--runs <n>', 'runs of each pattern on the same servers', number, 1)
  .addHelpText('after', `\nRows:\n${aligned(ROWS)}`)
  .parse();
const { only, libraries, seconds, warmup, items, processes, workers, runs } = command.opts<Options>();
if (![items, processes, runs].every((count) => Number.isInteger(count) && count > 0))
  command.error('--items, --processes and --runs must be whole numbers above 0');

const isSelected = (name: string): boolean =>
  only === undefined || only.includes(name) || (only.includes('few-callers') && FEW_CALLERS.includes(name));
const plans = libraries
  .map((library) => ({
    library,
    loops: LOOP_NAMES.filter(
      (name) =>
        isSelected(name) &&
        !PAIR_NAMES.includes(name) &&
        LIBRARIES[library].has.includes(PATTERNS[name].needs),
    ),
    growths: library === 'holdfast' ? GROWTH_NAMES.filter(isSelected) : [],
  }))
  .filter(({ loops, growths }) => loops.length + growths.length > 0);
const pairNames = PAIRED.every((library) => libraries.includes(library)) ? PAIR_NAMES.filter(isSelected) : [];
if (plans.length + pairNames.length === 0)
  command.error(
    `none of these libraries has the feature that these rows need; those that take turns need ${PAIRED.join(' and ')}`,
  );
const failures: string[] = [];

async function measureInChild(task: LoopTask | GrowthTask, timeout: number): Promise<object> {
  const running = promisify(execFile)(process.execPath, [CHILD, JSON.stringify(task)], { timeout });
  running.child.stderr!.on('data', (text: string) => process.stderr.write(text));
  return JSON.parse((await running).stdout) as object;
}

/** Returns no row if the child fails. */
async function measure<R extends object>(task: LoopTask | GrowthTask, label = ''): Promise<R[]> {
  const timeout = Math.ceil(1_000 * (warmup + seconds + OVERTIME_SECONDS));
  const isProgram = 'library' in task && (PATTERNS[task.name] as Pattern).language !== undefined;
  try {
    const row = (await (isProgram ? measureProgram(task, timeout) : measureInChild(task, timeout))) as R;
    say(label + recordText(row));
    return [row];
  } catch (error) {
    const { killed, message } = error as ExecFileException;
    failures.push(`${task.name}: ${killed ? 'it took too long' : message}`);
    return [];
  }
}

async function latestRelease(): Promise<{ path: string; version: string }> {
  const { path } = await provideRelease(LATEST_RELEASE);
  return { path, version: JSON.parse(await readFile(join(path, 'package.json'), 'utf8')).version };
}

function rowsOf({ holdfast, release, redis, etcd }: PairRow) {
  const ofRelease = release && { ...release, library: 'the latest release' };
  return [holdfast, ofRelease, redis, etcd].filter((row) => row !== undefined);
}

await runScenario(command, async (all) => {
  const rows: LoopRow[] = [];
  const growth: GrowthRow[] = [];
  for (const { library, loops, growths } of plans) {
    const cluster = await all.startAnother(library);
    const task = { ...(await startServers(library, cluster, { processes })), library, warmup, seconds };
    // On cold servers, the first row would include the compilation of their code.
    if (library === 'holdfast' && loops.length > 0 && warmup > 0)
      await measure({ ...task, name: loops[0], warmup: processes * warmup }, 'warm-up: ');
    const measured = await interleave(loops, runs, (name) => measure<LoopRow>({ ...task, name }));
    rows.push(...measured.flatMap((ofPattern) => summaryOf(ofPattern.flat())));
    for (const name of growths)
      growth.push(...(await measure<GrowthRow>({ name, url: task.urls[0], items })));
    await cluster.stop();
  }
  rows.sort((a, b) => LOOP_NAMES.indexOf(a.name) - LOOP_NAMES.indexOf(b.name));
  const release = command.opts<Options>().release && (await latestRelease());
  const plan = { warmup, seconds, runs, workers, release: release?.path, measure: measure<LoopRow> };
  const pairs = await measurePairs(all, pairNames, plan);
  const allRows = [...rows, ...pairs.flatMap(rowsOf)];
  const ratios = pairs.map(({ name, ratios: { redis, release: ofRelease = NaN, etcd = NaN } }) => ({
    ...{ name, '÷ Redis': redis, '÷ release': ofRelease, '÷ etcd': etcd },
  }));
  const objectives = objectivesOf({ rows, growth, pairs });
  console.log([allRows, growth, ratios, objectives].map(recordsText).filter(Boolean).join('\n\n'));
  for (const failure of failures) say(`NOT MEASURED: ${failure}`);
  const hasErrors = allRows.some(
    ({ library, failed, lost }) => library.startsWith('holdfast') && failed + lost > 0,
  );
  process.exitCode = failures.length > 0 || hasErrors ? 1 : 0;
  return { rows, growth, pairs, release: release?.version, objectives, failures };
});
