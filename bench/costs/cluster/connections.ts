/**
 * `npm run bench -- connections`: how many clients fare in a rolling restart, and how their connections even out
 * afterwards. Each client holds one lock. They all run in this process, whose own lag is therefore reported too.
 */
import { join } from 'node:path';
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { pathToFileURL } from 'node:url';
import type * as Client from '../../../src/client/index.ts';
import { pause } from '../../../harness/servers/holdfast.ts';
import type { ManagedProcess } from '../../../harness/servers/processes.ts';
import { TcpBalancer } from '../../../harness/servers/tcp-balancer.ts';
import { number, runScenario, scenarioCommand } from '../../runner/scenario.ts';
import { programOption, versionOf } from '../../runner/versions.ts';
import { recordText } from '../../../loadtest/report/report.ts';
import { sum } from '../../../loadtest/results/statistics.ts';
import { scrapeSum } from '../../system/scrape.ts';
import { startSystem } from '../../system/system.ts';

interface Options {
  readonly clients: number;
  readonly ttlMs: number;
  readonly seconds: number;
  readonly balancer?: boolean;
  readonly program: string;
}

const STARTED_AT_ONCE = 20;
const SAMPLE_SECONDS = 10;

const command = scenarioCommand('connections')
  .option('--clients <n>', 'clients', number, 600)
  .option('--ttl-ms <ms>', 'TTL of their locks', number, 10_000)
  .option('--seconds <s>', 'observed time after the restart', number, 120)
  .option('--balancer', 'connect through a TCP balancer instead of a list of URLs')
  .addOption(programOption())
  .parse();
const options = command.opts<Options>();
const { program } = await versionOf(options.program);
const clientFile = pathToFileURL(join(program, 'dist/client/index.js'));
const { Holdfast } = (await import(clientFile.href)) as typeof Client;

async function restart(places: readonly ManagedProcess[]): Promise<object> {
  const lag = monitorEventLoopDelay();
  const before = process.cpuUsage();
  const startedAt = Date.now();
  lag.enable();
  for (const place of places) {
    await place.stop();
    await place.start();
  }
  lag.disable();
  const { user, system } = process.cpuUsage(before);
  return {
    ms: Date.now() - startedAt,
    clientsLagMsMax: Math.round(lag.max / 1e6),
    clientsCpuMs: Math.round((user + system) / 1e3),
  };
}

await runScenario(command, async (cluster) => {
  const { places } = (await startSystem(cluster, { processes: 3, program })).processes!;
  const balancer = await TcpBalancer.start(places.map(({ port }) => port));
  const url = options.balancer ? balancer.url : places.map((place) => place.url);
  const clients = Array.from({ length: options.clients }, () => new Holdfast({ url, ttlMs: options.ttlMs }));
  const locks: Client.Lock[] = [];
  const rows: object[] = [];
  const scrapeAll = (metric: string): Promise<number[]> =>
    Promise.all(places.map((place) => scrapeSum(place.url, metric)));
  const sample = async (when: string, more: object = {}): Promise<void> => {
    const sockets = await scrapeAll('holdfast_sockets');
    const moveRequests = sum(await scrapeAll('holdfast_balance_move_requests_total'));
    const lost = locks.filter(({ signal }) => signal.aborted).length;
    rows.push({ when, sockets, moveRequests, lost, ...more });
    console.log(recordText(rows.at(-1)!));
  };
  try {
    for (let at = 0; at < clients.length; at += STARTED_AT_ONCE) {
      const group = clients.slice(at, at + STARTED_AT_ONCE);
      locks.push(...(await Promise.all(group.map((client, i) => client.acquire(`lock-${at + i}`)))));
    }
    await sample('before');
    await sample('restarted', await restart(places));
    for (let seconds = SAMPLE_SECONDS; seconds <= options.seconds; seconds += SAMPLE_SECONDS) {
      await pause(1_000 * SAMPLE_SECONDS);
      await sample(`${seconds} s`);
    }
  } finally {
    await Promise.all(clients.map((client) => client.close({ release: false })));
    balancer.stop();
  }
  return { rows };
});
