/**
 * `npm run bench -- patterns`: callers that compete, through the public API of the TypeScript client and of
 * redis-semaphore, redlock and etcd's lock service. Every service syncs to disk before it responds. The exit code
 * is 1 if a row can't be measured, or a call of Holdfast fails. A missed objective is only printed.
 */
import { execFile, type ExecFileException } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { aligned } from '../../../loadtest/report/text.ts';
import { printToStderr as say } from '../../../src/cli/dev/programs/provide.ts';
import type { Cluster } from '../../../harness/servers/cluster.ts';
import { startDurableRedis } from '../../../harness/servers/redis.ts';
import { recordsText, recordText } from '../../../loadtest/report/report.ts';
import { median, mediansOf, sum } from '../../../loadtest/results/statistics.ts';
import { interleave } from '../../runner/interleave.ts';
import { namesAmong, number, runScenario, scenarioCommand } from '../../runner/scenario.ts';
import { pidsOf, type Setup, startSystem } from '../../system/system.ts';
import type { LoopRow, LoopTask, Servers } from './closed-loop.ts';
import { type GrowthName, type GrowthRow, GROWTHS, type GrowthTask } from './growth.ts';
import { LIBRARIES, type LibraryName } from './libraries.ts';
import { objectivesOf, type PairRow } from './objectives.ts';
import { type Pattern, type PatternName, PATTERNS } from './patterns.ts';
import { measurePython } from './python.ts';

interface Options extends Record<'seconds' | 'warmup' | 'items' | 'processes' | 'runs', number> {
  readonly only?: readonly string[];
  readonly workers?: number;
  readonly libraries: readonly LibraryName[];
}

const CHILD = fileURLToPath(new URL('./child.ts', import.meta.url));
/** A row is ended if it takes this much longer than it should. */
const OVERTIME_SECONDS = 120;
const LOOP_NAMES = Object.keys(PATTERNS) as PatternName[];
const PAIR_NAMES = LOOP_NAMES.filter((name) => (PATTERNS[name] as Pattern).isOnDefaultServer);
const PAIRED: readonly LibraryName[] = ['holdfast', 'redis-semaphore'];
const GROWTH_NAMES = Object.keys(GROWTHS) as GrowthName[];
const LIBRARY_NAMES = Object.keys(LIBRARIES);
const ROWS = [
  ...LOOP_NAMES.map((name) => [name, PATTERNS[name].title]),
  ...GROWTH_NAMES.map((name) => [name, "the client's CPU time per item, at --items and ten times as many"]),
];

const command = scenarioCommand('patterns')
  .option('--only <row,…>', 'the rows to measure (default: all)', namesAmong(ROWS.map(([name]) => name)))
  .option('--libraries <name,…>', 'the libraries to measure', namesAmong(LIBRARY_NAMES), LIBRARY_NAMES)
  .option('--seconds <s>', 'measured time of each row', number, 3)
  .option('--warmup <s>', 'unmeasured time before it', number, 2)
  .option('--items <n>', 'the smaller size for the CPU time per item', number, 2_000)
  .option('--processes <n>', 'processes of Holdfast', number, 1)
  .option('--workers <n>', 'workers of the default server (default: 1)', number)
  .option('--runs <n>', 'runs of each pattern on the same servers', number, 1)
  .addHelpText('after', `\nRows:\n${aligned(ROWS)}`)
  .parse();
const { only, libraries, seconds, warmup, items, processes, workers, runs } = command.opts<Options>();
if (![items, processes, runs].every((count) => Number.isInteger(count) && count > 0))
  command.error('--items, --processes and --runs must be whole numbers above 0');

const isSelected = (name: string): boolean => only?.includes(name) ?? true;
const smallClientsOf = (name: PatternName) => (PATTERNS[name] as Pattern).smallClients;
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
    `none of these libraries has the feature that these rows need; the default server's need ${PAIRED.join(' and ')}`,
  );
const failures: string[] = [];

async function start(library: LibraryName, cluster: Cluster, setup: Setup = { processes }): Promise<Servers> {
  if (library === 'redlock' || library === 'redis-semaphore') {
    const { port, pid } = cluster.stopLater(await startDurableRedis(cluster.folder));
    return { urls: [`redis://127.0.0.1:${port}`], serverPids: [pid!], storePids: [] };
  }
  const system = await startSystem(cluster, library === 'etcd' ? { processes: 0 } : setup);
  const etcdPids = pidsOf(system, 'etcd');
  if (library === 'etcd') return { urls: system.cluster.endpoints[0], serverPids: etcdPids, storePids: [] };
  const urls = system.targets.map(({ server }) => server.url);
  return { urls, serverPids: pidsOf(system, 'holdfast'), storePids: etcdPids };
}

async function measureInChild(task: LoopTask | GrowthTask, timeout: number): Promise<object> {
  const running = promisify(execFile)(process.execPath, [CHILD, JSON.stringify(task)], { timeout });
  running.child.stderr!.on('data', (text: string) => process.stderr.write(text));
  return JSON.parse((await running).stdout) as object;
}

/** Returns no row if the child fails. */
async function measure<R extends object>(task: LoopTask | GrowthTask, label = ''): Promise<R[]> {
  const timeout = Math.ceil(1_000 * (warmup + seconds + OVERTIME_SECONDS));
  const isPython = 'library' in task && smallClientsOf(task.name) === 'python';
  try {
    const row = (await (isPython ? measurePython(task, timeout) : measureInChild(task, timeout))) as R;
    say(label + recordText(row));
    return [row];
  } catch (error) {
    const { killed, message } = error as ExecFileException;
    failures.push(`${task.name}: ${killed ? 'it took too long' : message}`);
    return [];
  }
}

/** Errors are added up, because a median would hide those of one run. */
function summaryOf(rows: readonly LoopRow[]): LoopRow[] {
  if (rows.length === 0) return [];
  const total = (field: 'failed' | 'lost' | 'unserved'): number => sum(rows.map((row) => row[field]));
  return [{ ...mediansOf(rows), failed: total('failed'), lost: total('lost'), unserved: total('unserved') }];
}

/** All servers run throughout, and take turns. */
async function measurePairs(cluster: Cluster): Promise<PairRow[]> {
  const taskOf = async (library: LibraryName, setup: Setup = {}) => ({
    ...(await start(library, cluster, { ...setup, lanes: workers })),
    ...{ library, warmup, seconds },
  });
  const tasks = [await taskOf('holdfast', { store: 'embedded' }), await taskOf('redis-semaphore')];
  if (libraries.includes('etcd')) tasks.push(await taskOf('holdfast'), await taskOf('etcd'));
  for (const task of tasks)
    if (task.library === 'holdfast' && warmup > 0)
      await measure({ ...task, name: pairNames[0] }, 'warm-up: ');
  const pairs: PairRow[] = [];
  for (const name of pairNames) {
    // The client for etcd's own locks is too heavy for a thousand of them.
    const sides = tasks.filter(({ library }) => library !== 'etcd' || !smallClientsOf(name));
    const measured = await interleave(sides, runs, (task) => measure<LoopRow>({ ...task, name }));
    const rows = measured.map((ofTask) => ofTask.flat());
    if (rows.some(({ length }) => length < runs)) continue;
    const ratio = median(rows[0].map(({ perSecond }, run) => perSecond / rows[1][run].perSecond));
    const [holdfast, redis, holdfastOnEtcd, etcd] = rows.flatMap(summaryOf);
    pairs.push({
      name,
      ratio,
      holdfast,
      redis,
      ...(holdfastOnEtcd && { holdfastOnEtcd }),
      ...(etcd && { etcd }),
    });
  }
  await cluster.stop();
  return pairs;
}

function rowsOf({ holdfast, redis, holdfastOnEtcd, etcd }: PairRow) {
  const onEtcd = holdfastOnEtcd && { ...holdfastOnEtcd, library: 'holdfast on etcd' };
  return [holdfast, redis, onEtcd, etcd].filter((row) => row !== undefined);
}

await runScenario(command, async (all) => {
  const rows: LoopRow[] = [];
  const growth: GrowthRow[] = [];
  for (const { library, loops, growths } of plans) {
    const cluster = await all.startAnother(library);
    const task = { ...(await start(library, cluster)), library, warmup, seconds };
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
  const pairs = pairNames.length === 0 ? [] : await measurePairs(await all.startAnother('default'));
  const allRows = [...rows, ...pairs.flatMap(rowsOf)];
  const ratios = pairs.map(({ name, ratio }) => ({ name, 'Holdfast ÷ Redis': ratio }));
  const objectives = objectivesOf({ rows, growth, pairs });
  console.log([allRows, growth, ratios, objectives].map(recordsText).filter(Boolean).join('\n\n'));
  for (const failure of failures) say(`NOT MEASURED: ${failure}`);
  const hasErrors = allRows.some(
    ({ library, failed, lost }) => library.startsWith('holdfast') && failed + lost > 0,
  );
  process.exitCode = failures.length > 0 || hasErrors ? 1 : 0;
  return { rows, growth, pairs, objectives, failures };
});
