/**
 * `npm run bench:waiters`: measures how fast one lock passes through a queue. A thousand clients wait for it,
 * and each holds it for a millisecond. It compares Holdfast (with one and two processes), etcd's own lock
 * service and redlock, and reports the time from a release to the next grant and whether the order was kept.
 */
import { processors } from '../../../loadtest/report/machine.ts';
import { printToStderr as say } from '../../../src/cli/dev/programs/provide.ts';
import type { Cluster } from '../../../harness/servers/cluster.ts';
import { judge, type LockService, type ServiceResult } from './turns.ts';
import { EtcdLockService } from './etcd.ts';
import { HoldfastService } from './holdfast.ts';
import { RedlockService } from './redlock.ts';
import { interleave } from '../../runner/interleave.ts';
import { namesAmong, number, runScenario, scenarioCommand } from '../../runner/scenario.ts';
import { recordsText } from '../../../loadtest/report/report.ts';
import { startSystem } from '../../system/system.ts';
import { sum } from '../../../loadtest/results/statistics.ts';

interface Options {
  readonly clients: number;
  readonly hold: number;
  readonly runs: number;
  readonly seconds: number;
  readonly warmup: number;
  readonly only: readonly string[];
}

const SERVICES = ['holdfast', 'holdfast-alone', 'etcd', 'redlock'];

const command = scenarioCommand('waiters')
  .option('--clients <n>', 'waiting clients', number, 1_000)
  .option('--hold <ms>', 'how long each client holds the lock', number, 1)
  .option('--runs <n>', 'runs of each service, interleaved', number, 3)
  .option('--seconds <s>', 'repeat the queue until its handoffs have taken this long', number, 0)
  .option('--warmup <s>', 'the same before each run, not measured', number, 0)
  .option('--only <service,…>', 'the services to measure', namesAmong(SERVICES), SERVICES)
  .parse();

/** Starts the servers that a service needs. Stopping `cluster` stops them. */
async function start(name: string, cluster: Cluster): Promise<LockService> {
  if (name === 'redlock') return cluster.stopLater(await RedlockService.start(cluster.folder));
  const processes = { etcd: 0, 'holdfast-alone': 1 }[name] ?? 2;
  const system = await startSystem(cluster, { processes });
  if (name === 'etcd') return cluster.stopLater(new EtcdLockService(system.cluster.endpoints[0][0]));
  return new HoldfastService(system.targets.map(({ wsUrl }) => wsUrl));
}

async function queues(
  service: LockService,
  { clients, hold }: Options,
  seconds: number,
): Promise<ServiceResult[]> {
  const results: ServiceResult[] = [];
  do results.push(judge(service, await service.run(clients, hold)));
  while (sum(results.map((result) => result.seconds)) < seconds);
  return results;
}

async function measure(options: Options, all: Cluster): Promise<ServiceResult[]> {
  const results = await interleave(options.only, options.runs, async (name, run) => {
    const cluster = await all.startAnother(`${name}-${run}`);
    const service = await start(name, cluster);
    say(`${service.name}: run ${run + 1} of ${options.runs}`);
    if (options.warmup > 0) await queues(service, options, options.warmup);
    const result = await queues(service, options, options.seconds);
    await cluster.stop();
    return result;
  });
  return results.flat(2);
}

const options = command.opts<Options>();
await runScenario(command, async (cluster) => {
  const results = await measure(options, cluster);
  process.stdout.write(
    `${options.clients} clients, each holds the lock for ${options.hold} ms; ${processors()}\n` +
      `${recordsText(results)}\n`,
  );
  const bad = results.some(({ served, overlaps }) => served !== options.clients || overlaps > 0);
  process.exitCode = bad ? 1 : 0;
  return { results };
});
