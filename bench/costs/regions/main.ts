/**
 * `npm run bench -- regions`: runs one lock service in three simulated regions on this machine, with realistic
 * network delays, and measures the targets of docs/operating/regions.md. It first measures latencies with
 * nothing else running. It then runs several services in parallel while regions are cut off, killed and
 * restored. Needs root and Linux; see network.ts.
 */
import { machine, processors } from '../../../loadtest/report/machine.ts';
import { provideProgram } from '../../../src/cli/dev/programs/table.ts';
import { Exit } from '../../../src/cli/exit.ts';
import type { Cluster } from '../../../harness/servers/cluster.ts';
import { pause } from '../../../harness/servers/holdfast.ts';
import { FAULTS } from './faults.ts';
import { isolateProcess } from './namespace.ts';
import { missing, provideVde, REGIONS } from './network.ts';
import { type Report, sectionsOf } from './report.ts';
import { PAUSES } from './pauses.ts';
import { QUIET } from './quiet.ts';
import type { Figure, Scenario } from './scenario.ts';
import { HOME, RegionalService } from './service.ts';
import { printed, writeReport } from '../../../loadtest/report/report.ts';
import { namesAmong, number, runScenario, scenarioCommand } from '../../runner/scenario.ts';
import { THIS, versionOf } from '../../runner/versions.ts';

interface Options {
  readonly only: readonly string[];
  readonly runs: number;
  readonly seconds: number;
  readonly atOnce: number;
  readonly program: string;
  readonly out: string;
}

/** The time between the scenarios of one round. A takeover, its burst of requests and the count are busy for 3 s. */
const STAGGER_MS = 4_000;
const GROUPS: Readonly<Record<string, readonly Scenario[]>> = {
  quiet: QUIET,
  faults: FAULTS,
  pauses: PAUSES,
};
const names = [...Object.keys(GROUPS), ...new Set([...QUIET, ...FAULTS, ...PAUSES].map(({ name }) => name))];
const command = scenarioCommand('regions')
  .option('--only <names>', `some of ${names.join(', ')}`, namesAmong(names), Object.keys(GROUPS))
  .option('--runs <n>', 'runs of each scenario', number, 1)
  .option('--seconds <s>', 'duration of the random faults', number, 600)
  .option(
    '--at-once <n>',
    'services that run fault scenarios in parallel; too many will miss the timing targets',
    number,
    2,
  )
  .option(
    '--program <version,…>',
    `commit or built folder to measure, or one for each of ${REGIONS.join(', ')}`,
    THIS,
  )
  .option('--out <folder>', 'output folder for the report', 'reports/regions')
  .parse();
const options = command.opts<Options>();

const versions = options.program.split(',');
if (versions.length !== 1 && versions.length !== REGIONS.length)
  command.error(`--program needs one version, or ${REGIONS.length}`);
const programs: string[] = [];
for (const version of versions) programs.push((await versionOf(version)).program);

const figures: Figure[] = [];
const failures: string[] = [];
const roundTrips: Record<string, number> = {};
let services = 0;

/** The selected scenarios of a group, each repeated `--runs` times. */
function wanted(group: string): Scenario[] {
  const { only } = options;
  const scenarios = GROUPS[group].filter(({ name }) => only.includes(group) || only.includes(name));
  return scenarios.flatMap((scenario) => Array.from({ length: options.runs }, () => scenario));
}

async function run(service: RegionalService, scenario: Scenario): Promise<void> {
  const { name, about } = scenario;
  process.stderr.write(`${name}: ${about}\n`);
  try {
    await service.settled();
    const measured = await scenario.run(service, options.seconds);
    for (const { what, value, unit } of measured)
      process.stderr.write(`  ${what}: ${value.toFixed(1)} ${unit}\n`);
    figures.push(...measured);
  } catch (error) {
    process.stderr.write(`  ${name} failed: ${String(error)}\n`);
    failures.push(`${name}: ${String(error)}`);
    await service.repair();
  }
}

/** Starts a service and runs scenarios from the shared queue on it until the queue is empty. */
async function work(cluster: Cluster, scenarios: Scenario[]): Promise<void> {
  const service = await startService(cluster);
  for (let next = scenarios.shift(); next !== undefined; next = scenarios.shift()) await run(service, next);
  await service.stop();
}

/**
 * Runs brief scenarios in rounds. A service whose slots have left home is replaced, which is faster than their
 * return. Starts need much CPU time, so they happen only between rounds.
 */
async function workInRounds(cluster: Cluster, scenarios: Scenario[]): Promise<void> {
  const running: RegionalService[] = [];
  const ensureService = async (i: number): Promise<void> => {
    if ((await running[i]?.ownerOfGlobal()) === HOME) return;
    await running[i]?.stop();
    running[i] = await startService(cluster);
  };
  while (scenarios.length > 0) {
    const round = scenarios.splice(0, Math.max(1, options.atOnce));
    await Promise.all(round.map((_, i) => ensureService(i)));
    await Promise.all(round.map((one, i) => pause((i + 1) * STAGGER_MS).then(() => run(running[i], one))));
  }
  await Promise.all(running.map((service) => service.stop()));
}

/** The first service also measures the round trips. */
async function startService(cluster: Cluster): Promise<RegionalService> {
  const number = services++;
  const { folder } = await cluster.startAnother(`service-${number}`);
  const service = cluster.stopLater(await RegionalService.start(folder, programs));
  for (const [i, one] of number === 0 ? REGIONS.entries() : []) {
    for (const other of REGIONS.slice(i + 1))
      roundTrips[`${one} – ${other}`] = await service.network.measure(one, other);
  }
  return service;
}

async function measure(cluster: Cluster): Promise<Report> {
  const quiet = wanted('quiet');
  const faults = [...wanted('faults'), ...wanted('pauses')];
  const long = faults.filter(({ isBrief }) => !isBrief);
  if (quiet.length > 0) await work(cluster, quiet);
  await Promise.all(Array.from({ length: Math.min(options.atOnce, long.length) }, () => work(cluster, long)));
  await workInRounds(
    cluster,
    faults.filter(({ isBrief }) => isBrief),
  );
  const at = new Date().toISOString();
  return { at, machine: processors(), runs: options.runs, roundTrips, figures, failures };
}

const lacks = missing();
if (lacks !== undefined) {
  process.stderr.write(`cannot create network namespaces on this machine; missing: ${lacks}\n`);
  process.exit(Exit.unavailable);
}
await provideVde();
await provideProgram('etcd');
isolateProcess();
await runScenario(command, async (cluster) => {
  const report = await measure(cluster);
  const sections = sectionsOf(report);
  writeReport(
    options.out,
    'regions',
    { title: 'Holdfast: regions', intro: '', sections, machine: machine(cluster.folder) },
    report,
  );
  console.log(printed(sections, true));
  process.exitCode = report.failures.length === 0 ? 0 : 1;
  return report;
});
