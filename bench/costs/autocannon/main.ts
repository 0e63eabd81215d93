/**
 * `npm run load:http`: measures acquires and releases over plain HTTP/1.1 with autocannon. For comparison it
 * also measures a bare uWebSockets.js server, which shows the limit of HTTP on this machine.
 *
 * autocannon is a closed loop: a connection sends its next request only after the previous response, so the
 * latencies omit requests that a slow server delayed. `npm run load -- --protocol http` includes them.
 */
import { fork } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import autocannon from 'autocannon';
import { Command } from 'commander';
import { apiKeyOption, withApiKey } from './api-key.ts';
import { LockRequests } from './locks.ts';
import { CpuSampler } from '../../../loadtest/cpu.ts';
import { freePorts } from '../../../src/cli/dev/servers/ports.ts';
import { runWithCluster, type Cluster } from '../../../harness/servers/cluster.ts';
import { aligned } from '../../../loadtest/report/text.ts';

interface Options {
  readonly url?: string;
  readonly apiKey?: string;
  readonly connections: number;
  readonly pipelining: number;
  readonly seconds: number;
  readonly warmup: number;
  readonly json?: string;
}

interface Row {
  readonly what: string;
  readonly pipelining: number;
  /** Only successful requests count, here and in the latencies. */
  readonly requestsPerSecond: number;
  readonly p50Ms: number;
  readonly p97Ms: number;
  readonly p99Ms: number;
  /** Requests whose connection was closed or timed out. */
  readonly errors: number;
  readonly not2xx: number;
  /** Cores used by the server; NaN for an external server. */
  readonly cores: number;
}

function readOptions(): Options {
  const options = new Command('load:http')
    .description(
      'Measures acquires and releases over HTTP with autocannon, compared with a bare uWebSockets.js server.',
    )
    .option('--url <url>', 'use this running server instead of starting one with the embedded store')
    .addOption(apiKeyOption())
    .option('--connections <n>', 'keep-alive connections', Number, 64)
    .option(
      '--pipelining <n>',
      'add pipelined runs, for a proxy: Holdfast closes such connections',
      Number,
      1,
    )
    .option('--seconds <s>', 'duration of each run', Number, 10)
    .option('--warmup <s>', 'warm-up before each run', Number, 2)
    .option('--json <file>', 'write the results to this file')
    .parse();
  return options.opts<Options>();
}

interface Target {
  readonly what: string;
  readonly url: string;
  readonly pid: number | undefined;
  readonly locks?: LockRequests;
}

function fail(message: string): void {
  process.stderr.write(`load:http: ${message}\n`);
  process.exitCode = 1;
}

/** Runs autocannon once, and releases the locks that it leaves, also after Ctrl-C. */
async function fire(
  cluster: Cluster,
  { url, locks }: Target,
  settings: Omit<autocannon.Options, 'url'>,
): Promise<autocannon.Result> {
  const requests = locks && { requests: locks.requests(settings.pipelining!) };
  let cannon: autocannon.Instance;
  const finished = new Promise<autocannon.Result>((resolve, reject) => {
    cannon = autocannon({ url, excludeErrorStats: true, ...settings, ...requests }, (error, result) =>
      error ? reject(error) : resolve(result),
    );
  }).finally(() =>
    locks?.releaseAll().catch((error: Error) => fail(`locks may be left: ${error.cause ?? error.message}`)),
  );
  let isStopped = false;
  cluster.stopLater({
    stop: async () => {
      isStopped = true;
      cannon.stop();
      await finished;
    },
  });
  const result = await finished;
  if (isStopped) throw new Error('the run was interrupted');
  return result;
}

async function measure(
  cluster: Cluster,
  target: Target,
  pipelining: number,
  { connections, seconds, warmup }: Options,
): Promise<Row> {
  const { what, pid } = target;
  process.stderr.write(`${what}, pipelining ${pipelining}, ${connections} connections, ${seconds} s\n`);
  if (warmup > 0) await fire(cluster, target, { connections, pipelining, duration: warmup });
  const sampler = new CpuSampler(pid === undefined ? new Map() : new Map([['server', pid]]));
  const result = await fire(cluster, target, { connections, pipelining, duration: seconds });
  sampler.stop();
  const cpu = sampler.between(result.start.getTime(), result.finish.getTime());
  // autocannon reconnects silently when the server closes a connection.
  const lost = result.requests.sent - result.requests.total - connections * pipelining;
  const errors = Math.max(lost, result.errors);
  if (errors + result.non2xx > 0 || result['2xx'] === 0)
    fail(`${what} failed: ${errors} requests were lost; statuses: ${JSON.stringify(result.statusCodeStats)}`);
  return {
    what,
    pipelining,
    requestsPerSecond: result['2xx'] / result.duration,
    p50Ms: result.latency.p50,
    p97Ms: result.latency.p97_5,
    p99Ms: result.latency.p99,
    errors,
    not2xx: result.non2xx,
    cores: cpu.get('server')?.total ?? Number.NaN,
  };
}

async function startHello(cluster: Cluster): Promise<{ pid: number; url: string }> {
  const [port] = await freePorts(1);
  const path = fileURLToPath(new URL('hello.js', import.meta.url));
  const child = fork(path, [String(port)], { stdio: ['ignore', 'pipe', 'inherit', 'ipc'] });
  cluster.stopLater({ stop: async () => child.kill('SIGKILL') });
  await new Promise<void>((resolve, reject) => {
    child.stdout!.once('data', () => resolve());
    child.once('exit', (code) => reject(new Error(`the bare server exited with ${code}`)));
  });
  return { pid: child.pid!, url: `http://127.0.0.1:${port}` };
}

function table(rows: readonly Row[]): string {
  const head = ['', 'pipelining', 'requests/s', 'P50 ms', 'P97.5 ms', 'P99 ms', 'errors', 'not 2xx', 'cores'];
  const lines = rows.map((row) => [
    ...[row.what, String(row.pipelining), row.requestsPerSecond.toFixed(0)],
    ...[row.p50Ms, row.p97Ms, row.p99Ms].map((value) => value.toFixed(0)),
    ...[String(row.errors), String(row.not2xx), Number.isNaN(row.cores) ? '' : row.cores.toFixed(2)],
  ]);
  return aligned([head, ...lines]);
}

const { apiKey, url, ...options } = readOptions();
await runWithCluster('load-http', async (cluster) => {
  const hello = await startHello(cluster);
  const server = url === undefined ? await cluster.startHoldfast() : undefined;
  const locks = new LockRequests(server?.url ?? withApiKey(url!, apiKey));
  const targets: Target[] = [
    { what: 'bare hello', ...hello },
    { what: 'acquire and release', url: locks.url, pid: server?.pid, locks },
  ];
  const rows: Row[] = [];
  for (const pipelining of new Set([1, options.pipelining]))
    for (const target of targets) rows.push(await measure(cluster, target, pipelining, options));
  process.stdout.write(`\n${table(rows)}\nautocannon is a closed loop and counts whole milliseconds.\n`);
  // The file must not contain the API key.
  const results = { options: { ...options, url: url && locks.url }, rows };
  if (options.json !== undefined) writeFileSync(options.json, JSON.stringify(results, null, 2));
});
