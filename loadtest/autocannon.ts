/**
 * `npm run load:http`: measures acquires and releases over plain HTTP/1.1 with autocannon. For comparison it
 * also measures a bare uWebSockets.js server, which shows the limit of HTTP on this machine.
 *
 * autocannon is a closed loop: a connection sends its next request only after the previous response, so the
 * latencies omit requests that a slow server delayed. `npm run load -- --protocol http` includes them.
 */
import { fork } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import autocannon from 'autocannon';
import { Command } from 'commander';
import { CpuSampler } from './cpu.ts';
import { freePorts } from '../src/cli/dev/servers/ports.ts';
import { runWithCluster, type Cluster } from '../test/servers/cluster.ts';
import { aligned } from './report/text.ts';

interface Options {
  readonly url?: string;
  readonly connections: number;
  readonly pipelining: number;
  readonly seconds: number;
  readonly warmup: number;
  readonly json?: string;
}

interface Row {
  readonly what: string;
  readonly pipelining: number;
  readonly requestsPerSecond: number;
  readonly p50Ms: number;
  readonly p97Ms: number;
  readonly p99Ms: number;
  /** Connections that were closed or timed out. */
  readonly errors: number;
  readonly not2xx: number;
  /** Cores used by the server; NaN for an external server. */
  readonly cores: number;
}

const NAMES = 65_536;
const LOCKS = 'acquire and release';
/** Below this share of the unpipelined rate, pipelining is reported as broken. */
const HARDLY = 0.05;

function readOptions(): Options {
  const options = new Command('load:http')
    .description(
      'Measures acquires and releases over HTTP with autocannon, compared with a bare uWebSockets.js server.',
    )
    .option('--url <url>', 'use this running server instead of starting one with the embedded store')
    .option('--connections <n>', 'keep-alive connections', Number, 64)
    .option('--pipelining <n>', 'requests in flight per connection in the pipelined runs', Number, 8)
    .option('--seconds <s>', 'duration of each of the four runs', Number, 10)
    .option('--warmup <s>', 'warm-up before each run', Number, 2)
    .option('--json <file>', 'write the results to this file')
    .parse();
  return options.opts<Options>();
}

/** The requests that each connection alternates: acquire a lock with a new token, then release it. */
function lockRequests(): autocannon.Request[] {
  const run = `cannon-${randomUUID().slice(0, 8)}`;
  let next = 0;
  const acquire: autocannon.Request = {
    method: 'POST',
    setupRequest: (request, context) => {
      const claim = context as { path: string; token: string };
      claim.path = `/v1/locks/${run}-${next++ % NAMES}`;
      claim.token = randomUUID();
      const headers = { ...request.headers, 'content-type': 'application/json' };
      return { ...request, path: claim.path, headers, body: JSON.stringify({ lockToken: claim.token }) };
    },
  };
  const release: autocannon.Request = {
    method: 'DELETE',
    setupRequest: (request, context) => {
      const { path, token } = context as { path: string; token: string };
      return { ...request, path, headers: { ...request.headers, 'holdfast-lock-token': token } };
    },
  };
  return [acquire, release];
}

async function measure(
  what: string,
  target: {
    readonly url: string;
    readonly pid: number | undefined;
    readonly requests?: autocannon.Request[];
  },
  pipelining: number,
  { connections, seconds, warmup }: Options,
): Promise<Row> {
  const { url, requests, pid } = target;
  process.stderr.write(`${what}, pipelining ${pipelining}, ${connections} connections, ${seconds} s\n`);
  const common = { url, connections, pipelining, ...(requests === undefined ? {} : { requests }) };
  if (warmup > 0) await autocannon({ ...common, duration: warmup });
  const sampler = new CpuSampler(pid === undefined ? new Map() : new Map([['server', pid]]));
  const fromMs = Date.now();
  const result = await autocannon({ ...common, duration: seconds });
  sampler.stop();
  const cpu = sampler.between(fromMs, Date.now());
  return {
    what,
    pipelining,
    requestsPerSecond: result.requests.total / result.duration,
    p50Ms: result.latency.p50,
    p97Ms: result.latency.p97_5,
    p99Ms: result.latency.p99,
    errors: result.errors + result.resets,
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

/** Warns about implausible results. */
function warnings(rows: readonly Row[]): string[] {
  const locks = rows.filter(({ what }) => what === LOCKS);
  const [plain, pipelined] = locks.map(({ requestsPerSecond }) => requestsPerSecond);
  if (pipelined > plain * HARDLY) return [];
  return ['Almost no pipelined request got a response: the server closes connections that pipeline.'];
}

const options = readOptions();
await runWithCluster('load-http', async (cluster) => {
  const hello = await startHello(cluster);
  const server = options.url === undefined ? await cluster.startHoldfast() : undefined;
  const rows: Row[] = [];
  for (const pipelining of [1, options.pipelining]) {
    rows.push(await measure('bare hello', hello, pipelining, options));
    const locks = { url: options.url ?? server!.url, pid: server?.pid, requests: lockRequests() };
    rows.push(await measure(LOCKS, locks, pipelining, options));
  }
  const lines = [
    table(rows),
    'autocannon is a closed loop and counts whole milliseconds.',
    ...warnings(rows),
  ];
  process.stdout.write(`\n${lines.join('\n')}\n`);
  if (options.json !== undefined) writeFileSync(options.json, JSON.stringify({ options, rows }, null, 2));
});
