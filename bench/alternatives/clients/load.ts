/**
 * The TypeScript side of main.ts: load.ts CLIENT URL CALLERS CONNECTIONS WARMUP_SECONDS SECONDS. It prints how
 * many locks the callers acquired and released, in how many seconds, and the CPU seconds.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { Redis } from 'ioredis';
import Redlock from 'redlock';
import { Holdfast } from '../../../src/client/index.ts';

type Acquire = (name: string) => Promise<{ release(): Promise<unknown> }>;

const TTL_MS = 30_000;
const [client, url] = process.argv.slice(2);
const [callers, , warmupSeconds, seconds] = process.argv.slice(4).map(Number);

function withHoldfast(): Acquire {
  const holdfast = new Holdfast({ url, ttlMs: TTL_MS });
  return (name) => holdfast.acquire(name);
}

function withRedlock(): Acquire {
  const redis = new Redis(url, { enableAutoPipelining: callers > 1 });
  const redlock = new Redlock([redis], { retryCount: 0, automaticExtensionThreshold: 0 });
  return (name) => redlock.acquire([name], TTL_MS);
}

const acquire = client === 'holdfast' ? withHoldfast() : withRedlock();
let count = 0;

async function call(name: string): Promise<void> {
  for (; ; count++) await (await acquire(name)).release();
}

// Locks that the last run left behind have other names.
for (let caller = 0; caller < callers; caller++) void call(`${process.pid}/${caller}`);
await pause(warmupSeconds * 1_000);
const [before, startedAt, cpu] = [count, performance.now(), process.cpuUsage()];
await pause(seconds * 1_000);
const { user, system } = process.cpuUsage(cpu);
const result = [count - before, (performance.now() - startedAt) / 1_000, (user + system) / 1e6];
process.stdout.write(`${result.join(' ')}\n`, () => process.exit(0));
