/**
 * `npm run bench -- peers`: compares Holdfast with other lock services on this machine. For each service it
 * measures the saturation rate, in a closed loop with the best number of requests in flight, and the latency
 * at a rate that all can sustain. All servers are real. One runs at a time, and shares the cores with the
 * load.
 *
 * It exits with 1 if requests failed, and in CI also if an alternative could not be measured.
 */
import { chmodSync } from 'node:fs';
import { machine } from '../../loadtest/report/machine.ts';
import { printToStderr as say } from '../../src/cli/dev/programs/provide.ts';
import { printed, writeReport } from '../../loadtest/report/report.ts';
import { interleave } from '../runner/interleave.ts';
import { namesAmong, number, runScenario, scenarioCommand } from '../runner/scenario.ts';
import { membersOption, membersText } from '../../loadtest/slo/members.ts';
import { ALTERNATIVES, REFERENCE } from './list.ts';
import { sectionsOf } from './report.ts';
import { addRun, type AlternativeRuns, type Times } from './session.ts';
import { exitCodeOf, figuresOf } from './table.ts';

interface Options extends Times {
  readonly runs: number;
  readonly only: readonly string[];
  readonly out: string;
  readonly markdown: boolean;
}

const keys = ALTERNATIVES.map(({ key }) => key);
const command = scenarioCommand('peers')
  .option('--runs <n>', 'runs of each alternative, interleaved', number, 3)
  .option('--seconds <s>', 'measured time at saturation', number, 10)
  .option('--sweep-seconds <s>', 'measured time of each step of the concurrency sweep; 0 skips it', number, 2)
  .option('--rate <ops/s>', 'common rate at which latencies are compared', number, 500)
  .option('--rate-seconds <s>', 'measured time at the common rate; 0 skips it', number, 5)
  .option('--warmup-seconds <s>', 'warm-up before each measurement', number, 3)
  .option('--only <name,…>', 'measure only these alternatives', namesAmong(keys), keys)
  .addOption(membersOption())
  .option('--out <folder>', 'output folder for peers.json and the report', 'reports/peers')
  .option('--markdown', 'print the tables as Markdown', false)
  .parse();
const options = command.opts<Options>();

function methodOf({ seconds, runs, rate, members, sweepSeconds, rateSeconds }: Options): string {
  return [
    `Holdfast and etcd's lock service run on ${membersText(members)}. The other services are not replicated.`,
    'An op is one acquire or one release of an uncontended lock.',
    `Saturation: a closed loop, with the number of ops in flight ${sweepSeconds === 0 ? 'fixed' : 'chosen by a sweep'}; ` +
      `${seconds} s per run, median of ${runs} interleaved runs.`,
    ...(rateSeconds > 0
      ? [`At ${rate} ops/s: an open model, one lock per request, latency from the intended send time.`]
      : []),
    'Servers and load share this machine; one alternative runs at a time.',
  ].join('\n');
}

await runScenario(command, async (cluster) => {
  const alternatives = ALTERNATIVES.filter(({ key }) => options.only.includes(key));
  // PostgreSQL runs as another user and keeps its data under this folder.
  chmodSync(cluster.folder, 0o755);
  const host = machine(cluster.folder);
  const all = alternatives.map((peer): AlternativeRuns => ({ peer, sweep: [], saturated: [], paced: [] }));
  await interleave(all, options.runs, (runs, run) => {
    say(`run ${run + 1} of ${options.runs}: ${runs.peer.name}`);
    return addRun(cluster, runs, options);
  });
  const rows = figuresOf(all, REFERENCE);
  const sections = sectionsOf(rows, options.rate, options.members);
  const intro = methodOf(options);
  console.log(`${intro}\n\n${printed(sections, options.markdown)}`);
  const report = { title: 'Holdfast and other ways to take a lock', intro, sections, machine: host };
  const data = { settings: options, machine: Object.fromEntries(host), rows, runs: all };
  say(`report: ${writeReport(options.out, 'peers', report, data)}`);
  process.exitCode = exitCodeOf(rows, process.env['CI'] === 'true');
  return { rows };
});
