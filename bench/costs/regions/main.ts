/**
 * `npm run bench:regions`: runs one lock service in three simulated regions on this machine, with realistic
 * network delays, and measures the targets of docs/operating/regions.md. It first measures latencies with
 * nothing else running. It then runs several services in parallel while regions are cut off, killed and
 * restored. Needs root and Linux; see network.ts.
 */
import { machine, processors } from '../../../loadtest/report/machine.ts';
import { Exit } from '../../../src/cli/exit.ts';
import type { Cluster } from '../../../harness/servers/cluster.ts';
import { FAULTS } from './faults.ts';
import { missing, REGIONS } from './network.ts';
import { type Report, sectionsOf } from './report.ts';
import { QUIET } from './quiet.ts';
import type { Figure, Scenario } from './scenario.ts';
import { RegionalService } from './service.ts';
import { printed, writeReport } from '../../../loadtest/report/report.ts';
import { namesAmong, number, runScenario, scenarioCommand } from '../../runner/scenario.ts';

interface Options {
  readonly only: readonly string[];
  readonly runs: number;
  readonly seconds: number;
  readonly atOnce: number;
  readonly out: string;
}

const GROUPS: Readonly<Record<string, readonly Scenario[]>> = { quiet: QUIET, faults: FAULTS };
const names = [...Object.keys(GROUPS), ...[...QUIET, ...FAULTS].map(({ name }) => name)];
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
  .option('--out <folder>', 'output folder for the report', 'reports/regions')
  .parse();
const options = command.opts<Options>();

const figures: Figure[] = [];
const failures: string[] = [];

/** The selected scenarios of a group, each repeated `--runs` times. */
function wanted(group: string): Scenario[] {
  const { only } = options;
  const scenarios = GROUPS[group].filter(({ name }) => only.includes(group) || only.includes(name));
  return scenarios.flatMap((scenario) => Array.from({ length: options.runs }, () => scenario));
}

/** Starts a service and runs scenarios from the shared queue on it until the queue is empty. */
async function work(
  cluster: Cluster,
  scenarios: Scenario[],
  begin: (service: RegionalService) => Promise<void> = ignore,
): Promise<void> {
  const { folder } = await cluster.startAnother(`service-${services++}`);
  const service = cluster.stopLater(await RegionalService.start(folder));
  await begin(service);
  for (let next = scenarios.shift(); next !== undefined; next = scenarios.shift()) {
    const { name, about } = next;
    process.stderr.write(`${name}: ${about}\n`);
    try {
      await service.settled();
      const measured = await next.run(service, options.seconds);
      for (const { what, value, unit } of measured)
        process.stderr.write(`  ${what}: ${value.toFixed(1)} ${unit}\n`);
      figures.push(...measured);
    } catch (error) {
      process.stderr.write(`  ${name} failed: ${String(error)}\n`);
      failures.push(`${name}: ${String(error)}`);
      await service.repair();
    }
  }
  await service.stop();
}

let services = 0;
const ignore = async (): Promise<void> => {};

async function measure(cluster: Cluster): Promise<Report> {
  const roundTrips: Record<string, number> = {};
  const quiet = wanted('quiet');
  const faults = wanted('faults');
  const measureLines = async ({ network }: RegionalService): Promise<void> => {
    for (const [i, one] of REGIONS.entries()) {
      for (const other of REGIONS.slice(i + 1))
        roundTrips[`${one} – ${other}`] = await network.measure(one, other);
    }
  };
  if (quiet.length > 0) await work(cluster, quiet, measureLines);
  const atOnce = Math.min(options.atOnce, faults.length);
  const first = quiet.length > 0 ? ignore : measureLines;
  await Promise.all(
    Array.from({ length: atOnce }, (_, i) => work(cluster, faults, i === 0 ? first : ignore)),
  );
  const at = new Date().toISOString();
  return { at, machine: processors(), runs: options.runs, roundTrips, figures, failures };
}

const lacks = missing();
if (lacks !== undefined) {
  process.stderr.write(`cannot create network namespaces on this machine; missing: ${lacks}\n`);
  process.exit(Exit.unavailable);
}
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
