/**
 * The TypeScript side of main.ts: load.js CLIENT URL CALLERS CONNECTIONS WARMUP_SECONDS SECONDS. It prints the
 * locks per second that the callers acquired and released. `npm run bench:peers` measures redlock.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { Holdfast } from '../../src/client/index.ts';

const [callers, , warmupSeconds, seconds] = process.argv.slice(4).map(Number);
const holdfast = new Holdfast({ url: process.argv[3] });
const over = new AbortController();
let count = 0;

async function call(name: string): Promise<void> {
  for (; !over.signal.aborted; count++) await (await holdfast.acquire(name)).release();
}

const calls = Promise.all(Array.from({ length: callers }, (_, i) => call(`${process.pid}/${i}`)));
await pause(warmupSeconds * 1_000);
const [before, startedAt] = [count, performance.now()];
await pause(seconds * 1_000);
process.stdout.write(`${(1_000 * (count - before)) / (performance.now() - startedAt)}\n`);
over.abort();
await calls;
await holdfast.close();
