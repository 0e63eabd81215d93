/**
 * `npm run bench:waiters`: measures how fast one lock passes through a queue. A thousand clients wait for it,
 * and each holds it for a millisecond. It compares Holdfast (with one and two processes), etcd's own lock
 * service and redlock, and reports the time from a release to the next grant and whether the order was kept.
 */
import { writeFile } from 'node:fs/promises';
import { Command } from 'commander';
import { processors } from '../../loadtest/report/machine.ts';
import { printToStderr as say } from '../../src/cli/dev/programs/provide.ts';
import { runWithCluster, type Cluster } from '../../test/servers/cluster.ts';
import { judge, type LockService, type ServiceResult, turnsTable } from './turns.ts';
import { EtcdLockService } from './etcd.ts';
import { HoldfastService } from './holdfast.ts';
import { RedlockService } from './redlock.ts';

interface Options {
  readonly clients: number;
  readonly hold: number;
  readonly runs: number;
  readonly only: readonly string[];
  readonly json: string | undefined;
}

function readOptions(): Options {
  return new Command('waiters')
    .option('--clients <n>', 'waiting clients', Number, 1_000)
    .option('--hold <ms>', 'how long each client holds the lock', Number, 1)
    .option('--runs <n>', 'runs of each service, interleaved', Number, 3)
    .option('--only <service,…>', 'holdfast, holdfast-alone, etcd, redlock', (text) => text.split(','), [
      'holdfast',
      'holdfast-alone',
      'etcd',
      'redlock',
    ])
    .option('--json <file>', 'write the results to this file')
    .parse()
    .opts<Options>();
}

/** Starts the servers that a service needs. Stopping `cluster` stops them. */
async function start(name: string, cluster: Cluster): Promise<LockService> {
  if (name === 'redlock') return cluster.stopLater(await RedlockService.start(cluster.folder));
  await cluster.startShards(1);
  if (name === 'etcd') return cluster.stopLater(new EtcdLockService(cluster.shards[0].endpoints[0]));
  const { places } = await cluster.startProcesses(name === 'holdfast-alone' ? 1 : 2);
  return new HoldfastService(places.map(({ wsUrl }) => wsUrl));
}

async function measure(options: Options, all: Cluster): Promise<ServiceResult[]> {
  const results: ServiceResult[] = [];
  for (let run = 0; run < options.runs; run++) {
    for (const name of options.only) {
      const cluster = await all.startAnother(`${name}-${run}`);
      const service = await start(name, cluster);
      say(`${service.name}: run ${run + 1} of ${options.runs}`);
      results.push(judge(service, await service.run(options.clients, options.hold)));
      await cluster.stop();
    }
  }
  return results.sort((a, b) => a.name.localeCompare(b.name));
}

const options = readOptions();
await runWithCluster('waiters', async (cluster) => {
  const results = await measure(options, cluster);
  process.stdout.write(
    `${options.clients} clients, each holds the lock for ${options.hold} ms; ${processors()}\n` +
      `${turnsTable(results)}\n`,
  );
  if (options.json !== undefined)
    await writeFile(options.json, JSON.stringify({ options, results }, null, 2));
  const bad = results.some(({ served, overlaps }) => served !== options.clients || overlaps > 0);
  process.exitCode = bad ? 1 : 0;
});
