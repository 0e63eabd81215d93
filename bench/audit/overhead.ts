/**
 * `npm run bench:audit`: the cost of the audit trail. The same load runs against one etcd without auditing,
 * with `--audit` and with `--kafka`, in turns, each time on a new cluster. The last lines give the medians
 * and their difference from the run without auditing.
 *
 *   npm run bench:audit -- [ops/s] [seconds] [rounds] [off,audit,kafka]
 */
import { failuresOf } from '../../loadtest/results/result.ts';
import { type Cluster, runWithCluster } from '../../test/servers/cluster.ts';
import { TestKafka } from '../../test/servers/kafka.ts';
import { runLoadDriver } from '../children.ts';

const [rate = '66667', seconds = '13', rounds = '3', modes = 'off,audit'] = process.argv.slice(2);

interface Turn {
  readonly achieved: number;
  readonly p50Ms: number;
  readonly p95Ms: number;
  /** Cores used by Holdfast. */
  readonly cores: number;
}

async function turn(cluster: Cluster, mode: string, round: number): Promise<Turn> {
  const own = await cluster.startAnother(`${mode}-${round}`);
  await own.startShards(1);
  const pids = new Map(own.etcdPids);
  const args = mode === 'off' ? [] : [`--${mode}`, 'audit'];
  if (mode === 'kafka') {
    const kafka = own.stopLater(await TestKafka.start());
    pids.set('Kafka', kafka.pid!);
    args[1] = kafka.address;
  }
  const server = await own.startHoldfast({ args });
  pids.set('holdfast', server.pid);
  const { result, cpu } = await runLoadDriver(
    {
      url: server.wsUrl,
      workload: 'acquire-release',
      rate: Number(rate),
      seconds: Number(seconds),
      warmupSeconds: 4,
    },
    pids,
  );
  const { achieved, latency } = result;
  const used = [...cpu].map(([label, { total }]) => `${label} ${total.toFixed(2)}`).join(', ');
  process.stdout.write(
    `${mode.padEnd(6)} ${Math.round(achieved)} ops/s  p50 ${latency.p50Ms.toFixed(2)}  p95 ${latency.p95Ms.toFixed(2)}` +
      `  p99 ${latency.p99Ms.toFixed(2)} ms  cores: ${used}  failures ${failuresOf(result)}\n`,
  );
  await own.stop();
  return { achieved, p50Ms: latency.p50Ms, p95Ms: latency.p95Ms, cores: cpu.get('holdfast')!.total };
}

function median(turns: readonly Turn[], of: keyof Turn): number {
  return turns.map((one) => one[of]).toSorted((a, b) => a - b)[turns.length >> 1];
}

const turns = new Map<string, Turn[]>(modes.split(',').map((mode) => [mode, []]));
await runWithCluster('audit', async (cluster) => {
  for (let round = 1; round <= Number(rounds); round++)
    for (const [mode, done] of turns) done.push(await turn(cluster, mode, round));
});
const off = turns.get('off');
for (const [mode, done] of turns) {
  const columns = (['achieved', 'p50Ms', 'p95Ms', 'cores'] as const).map((column) => {
    const value = median(done, column);
    const more = off === undefined || mode === 'off' ? '' : ` (${percentMore(value, median(off, column))})`;
    return `${column} ${value.toFixed(column === 'achieved' ? 0 : 2)}${more}`;
  });
  process.stdout.write(`median ${mode.padEnd(6)} ${columns.join('  ')}\n`);
}

function percentMore(value: number, than: number): string {
  const percent = (value / than - 1) * 100;
  return `${percent < 0 ? '−' : '+'}${Math.abs(percent).toFixed(1)} %`;
}
