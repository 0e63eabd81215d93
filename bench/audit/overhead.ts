/**
 * `npm run bench:audit`: the cost of the audit trail and of the other production settings. The same load runs
 * against one etcd in each mode, in turns, each time on a new cluster. The last lines give the medians and
 * their difference from the first mode.
 *
 *   npm run bench:audit -- [ops/s] [seconds] [rounds] [mode,…] [--workload NAME] [--servers N] [--no-sent-once]
 *
 * A mode is `off`, `audit`, `kafka`, `secured` (TLS, keys, rate limit and quotas) or `production` (`secured`
 * and `audit`). `MODE@FOLDER` runs the built checkout in that folder. To measure saturation, offer more
 * than the server can complete.
 */
import { resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { median } from '../../loadtest/results/median.ts';
import { failuresOf } from '../../loadtest/results/result.ts';
import { type Cluster, runWithCluster } from '../../test/servers/cluster.ts';
import { TestKafka } from '../../test/servers/kafka.ts';
import { runLoadDriver } from '../children.ts';
import { getWhenReady, plainTarget, startSecured, type Target } from '../security.ts';

const MODES: Readonly<Record<string, { hasLog?: true; hasKafka?: true; isSecured?: true }>> = {
  off: {},
  audit: { hasLog: true },
  kafka: { hasKafka: true },
  secured: { isSecured: true },
  production: { hasLog: true, isSecured: true },
};

const { values: flags, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    workload: { type: 'string', default: 'acquire-release' },
    servers: { type: 'string', default: '1' },
    'no-sent-once': { type: 'boolean', default: false },
  },
});
const [rate = '66667', seconds = '13', rounds = '3', modes = 'off,audit'] = positionals;

interface Turn {
  readonly achieved: number;
  readonly p50Ms: number;
  readonly p95Ms: number;
  /** Cores used by Holdfast. */
  readonly cores: number;
  /** How long the audit logs needed after the load to catch up with the shard. */
  readonly catchUpSeconds: number;
}

function settingsOf(mode: string) {
  const [name, folder] = mode.split('@') as [string, string?];
  if (!Object.hasOwn(MODES, name))
    throw new Error(`${name} is not a mode; allowed: ${Object.keys(MODES).join(', ')}`);
  if (MODES[name].isSecured && flags.servers !== '1') throw new Error(`${name} needs --servers 1`);
  return { ...MODES[name], folder };
}

/** Starts the servers of a mode, and adds Kafka to `pids`. */
async function start(cluster: Cluster, mode: string, pids: Map<string, number>): Promise<Target[]> {
  const { hasLog, hasKafka, isSecured, folder } = settingsOf(mode);
  const args = hasLog ? ['--audit', 'audit'] : [];
  if (hasKafka) {
    const kafka = cluster.stopLater(await TestKafka.start());
    pids.set('Kafka', kafka.pid!);
    args.push('--kafka', kafka.address);
  }
  const options = { args, ...(folder !== undefined && { program: resolve(folder) }) };
  if (isSecured) return [await startSecured(cluster, options)];
  if (flags.servers === '1') return [plainTarget(await cluster.startHoldfast(options))];
  const { places } = await cluster.startProcesses(Number(flags.servers), options);
  return places.map(({ server }) => plainTarget(server));
}

/** A history query returns only when the log has everything that was committed before it. */
async function secondsToCatchUp(targets: readonly Target[]): Promise<number> {
  const from = performance.now();
  await Promise.all(targets.map((target) => getWhenReady(target, '/v1/locks/any/history')));
  return (performance.now() - from) / 1_000;
}

async function turn(cluster: Cluster, mode: string): Promise<Turn> {
  const own = await cluster.startAnother('turn');
  await own.startShards(1);
  const pids = new Map(own.etcdPids);
  const targets = await start(own, mode, pids);
  const labels = targets.map((_, i) => (i === 0 ? 'holdfast' : `holdfast-${i + 1}`));
  for (const [i, { server }] of targets.entries()) pids.set(labels[i], server.pid);
  const { result, cpu } = await runLoadDriver(
    {
      url: targets.map(({ wsUrl }) => wsUrl).join(','),
      caFile: targets[0].caFile,
      workload: flags.workload,
      usesSentOnce: !flags['no-sent-once'],
      rate: Number(rate),
      seconds: Number(seconds),
      warmupSeconds: 4,
    },
    pids,
  );
  const catchUpSeconds = settingsOf(mode).hasLog ? await secondsToCatchUp(targets) : 0;
  const { achieved, latency } = result;
  const used = [...cpu].map(([label, { total }]) => `${label} ${total.toFixed(2)}`).join(', ');
  process.stdout.write(
    `${mode.padEnd(6)} ${Math.round(achieved)} ops/s  p50 ${latency.p50Ms.toFixed(2)}  p95 ${latency.p95Ms.toFixed(2)}` +
      `  p99 ${latency.p99Ms.toFixed(2)} ms  cores: ${used}  failures ${failuresOf(result)}` +
      `  caught up after ${catchUpSeconds.toFixed(1)} s\n`,
  );
  await own.kill();
  const cores = labels.reduce((sum, label) => sum + cpu.get(label)!.total, 0);
  return { achieved, p50Ms: latency.p50Ms, p95Ms: latency.p95Ms, cores, catchUpSeconds };
}

const turns = new Map<string, Turn[]>(modes.split(',').map((mode) => [mode, []]));
for (const mode of turns.keys()) settingsOf(mode);
await runWithCluster('audit', async (cluster) => {
  for (let round = 1; round <= Number(rounds); round++)
    for (const [mode, done] of turns) done.push(await turn(cluster, mode));
});
const [first] = turns.values();
for (const [mode, done] of turns) {
  const columns = (['achieved', 'p50Ms', 'p95Ms', 'cores', 'catchUpSeconds'] as const).map((column) => {
    const [value, base] = [done, first].map((all) => median(all.map((one) => one[column])));
    const more = done === first || base === 0 ? '' : ` (${percentMore(value, base)})`;
    return `${column} ${value.toFixed(column === 'achieved' ? 0 : 2)}${more}`;
  });
  process.stdout.write(`median ${mode.padEnd(6)} ${columns.join('  ')}\n`);
}

function percentMore(value: number, than: number): string {
  const percent = (value / than - 1) * 100;
  return `${percent < 0 ? '−' : '+'}${Math.abs(percent).toFixed(1)} %`;
}
