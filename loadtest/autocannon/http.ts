/**
 * Acquires and releases locks over HTTP with autocannon, as fast as the service responds:
 *
 *   npm run load:http -- --url http://127.0.0.1:7420 --connections 64 --seconds 10
 *
 * Each connection takes a new lock, releases it, and begins again. Only successes count, and anything else makes
 * the exit code 1.
 */
import { randomUUID } from 'node:crypto';
import autocannon from 'autocannon';
import { Command, InvalidArgumentError, Option } from 'commander';
import { integer } from '../../src/cli/flag-values.ts';

const TTL_MS = 30_000;
const REQUEST_TIMEOUT_MS = 10_000;

interface Flags {
  readonly url: URL;
  readonly apiKey?: string;
  readonly connections: number;
  readonly seconds: number;
}

/** What autocannon keeps for a connection, from an acquire to its release. */
interface Cycle {
  lockToken?: string;
  isGranted?: boolean;
}

const { url, apiKey, connections, seconds } = new Command('npm run load:http --')
  .description('Acquire and release locks over HTTP with autocannon.')
  .addOption(
    new Option('--url <url>', 'address of the service')
      .env('HOLDFAST_URL')
      .argParser(httpUrl)
      .makeOptionMandatory(),
  )
  .addOption(
    new Option('--api-key <key>', 'API key; prefer the variable, because other users can see flags').env(
      'HOLDFAST_API_KEY',
    ),
  )
  .option('--connections <n>', 'connections, each with one open request', integer(1, 10_000), 64)
  .option('--seconds <s>', 'measured time', integer(1, 86_400), 10)
  .parse()
  .opts<Flags>();

const root = url.pathname.replace(/\/$/, '');
const headers: Record<string, string> = apiKey ? { authorization: `Bearer ${apiKey}` } : {};
/** The lock tokens of the locks that may be held. */
const unreleased = new Set<string>();
const failures = new Map<string, number>();
const successes = { acquire: 0, release: 0 };

const acquire: autocannon.Request = {
  method: 'POST',
  setupRequest(request, cycle: Cycle) {
    const lockToken = randomUUID();
    cycle.lockToken = lockToken;
    unreleased.add(lockToken);
    const body = JSON.stringify({ ttlMs: TTL_MS, lockToken });
    return {
      ...request,
      path: pathOf(lockToken),
      body,
      headers: { ...headers, 'content-type': 'application/json' },
    };
  },
  onResponse(status, _body, cycle: Cycle) {
    cycle.isGranted = count('acquire', status, 201);
    // After a server error, the lock may be held.
    if (!cycle.isGranted && status < 500) unreleased.delete(cycle.lockToken!);
  },
};

const release: autocannon.Request = {
  method: 'DELETE',
  setupRequest(request, { lockToken, isGranted }: Cycle) {
    // Without a request, autocannon begins the next cycle. Its typings lack that case.
    if (!isGranted) return undefined as never;
    return {
      ...request,
      path: pathOf(lockToken!),
      headers: { ...headers, 'holdfast-lock-token': lockToken! },
    };
  },
  onResponse(status, _body, { lockToken }: Cycle) {
    if (count('release', status, 204)) unreleased.delete(lockToken!);
  },
};

await checkService();
const { duration, latency, errors } = await autocannon({
  url: url.origin,
  connections,
  duration: seconds,
  timeout: REQUEST_TIMEOUT_MS / 1_000,
  excludeErrorStats: true,
  requests: [acquire, release],
});
if (errors > 0) failures.set('no response', errors);
const rate = Math.round((successes.acquire + successes.release) / duration);
console.log(
  `${rate} ops/s: ${successes.acquire} acquires and ${successes.release} releases in ${duration} s`,
);
if (rate > 0) console.log(`latency: P50 ${latency.p50} ms, P99 ${latency.p99} ms, maximum ${latency.max} ms`);
for (const [what, times] of failures) console.error(`failed: ${times} × ${what}`);
process.exitCode = failures.size > 0 || rate === 0 ? 1 : 0;
await releaseLeftovers();

function httpUrl(text: string): URL {
  const parsed = URL.parse(text);
  if (parsed?.protocol === 'http:' || parsed?.protocol === 'https:') return parsed;
  throw new InvalidArgumentError('Use one address that begins with http:// or https://.');
}

/** The lock's name shows only a part of its token, which is a secret. */
function pathOf(lockToken: string): string {
  return `${root}/v1/locks/autocannon-${lockToken.slice(0, 18)}`;
}

/** Returns whether the op has succeeded. */
function count(op: keyof typeof successes, status: number, expected: number): boolean {
  const failure = `${op} with status ${status}`;
  if (status === expected) successes[op]++;
  else failures.set(failure, (failures.get(failure) ?? 0) + 1);
  return status === expected;
}

/** autocannon would retry a wrong address without a word, and send the key to a server with any certificate. */
async function checkService(): Promise<void> {
  try {
    await fetch(`${url.origin}${root}/healthz`, { signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS) });
  } catch (error) {
    const { message } = ((error as Error).cause ?? error) as Error;
    console.error(`cannot reach ${url.origin}: ${message}`);
    process.exit(1);
  }
}

/** autocannon stops in the middle of its cycles. */
async function releaseLeftovers(): Promise<void> {
  const signal = AbortSignal.timeout(REQUEST_TIMEOUT_MS);
  try {
    for (const lockToken of unreleased) {
      const own = { ...headers, 'holdfast-lock-token': lockToken };
      await (await fetch(url.origin + pathOf(lockToken), { method: 'DELETE', headers: own, signal })).bytes();
    }
  } catch (error) {
    console.error(`some locks are left to expire within ${TTL_MS / 1_000} s: ${(error as Error).message}`);
  }
}
