import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { MessageChannel } from 'node:worker_threads';
import { build } from 'esbuild';
import { afterAll, afterEach, expect, test } from 'vitest';
import { WorkerCounters } from '../../../../src/platform/metrics/counters.ts';
import { WorkerPool } from '../../../../src/worker/channel/pool/pool.ts';
import type { WorkerMessage } from '../../../../src/worker/channel/messages.ts';
import { temporaryFolder } from '../../../../harness/servers/holdfast.ts';
import { until } from '../../../../harness/patience.ts';

const folder = await temporaryFolder();
afterAll(() => folder.remove());
const entry = join(folder.path, 'echo-worker.mjs');
const source = fileURLToPath(new URL('./echo-worker.ts', import.meta.url));
await build({ entryPoints: [source], outfile: entry, bundle: true, format: 'esm', platform: 'node' });
const identity = { id: 'p', address: '', version: '' };

interface SeenMessage {
  worker: number;
  message: WorkerMessage;
}

let heard: SeenMessage[] = [];
let failures: Error[] = [];
let workers: WorkerPool | undefined;

afterEach(async () => {
  await workers?.stop();
  workers = undefined;
  heard = [];
  failures = [];
});

async function start(count: number): Promise<WorkerPool> {
  const started = new WorkerPool({
    heap: {},
    workers: count,
    entry,
    onFailure: (error) => failures.push(error),
  });
  workers = started;
  const shared = new SharedArrayBuffer(WorkerCounters.bytes(0));
  for (let worker = 0; worker < count; worker++) {
    const keeperPort = new MessageChannel().port1;
    const setup = {
      process: identity,
      slots: 4_096,
      shards: [],
      dataFolder: '',
      hasTrail: false,
      requestTimeoutMs: 1_000,
      keeperPort,
      cacheConnection: 0,
      counters: shared,
      progress: shared,
      upgrade: shared,
    };
    await started.start(worker, setup, (from, message) => heard.push({ worker: from, message }));
  }
  return started;
}

function batch(...bytes: number[]): ArrayBuffer {
  return Uint8Array.from(bytes).buffer;
}

const ignore = (): void => undefined;

test('every task of a worker runs in the thread of that worker, in order', async () => {
  const pool = await start(3);
  for (let i = 0; i < 60; i++) pool.send(i % 3, batch(i), 1, i, ignore);
  await until(() => heard.length === 3 + 60);
  const threads = [0, 1, 2].map((worker) => {
    const [started, ...batches] = heard.flatMap(({ worker: from, message }) =>
      from === worker && message.kind === 'log' ? [message.fields] : [],
    );
    const { threadId } = started;
    expect(started).toMatchObject({ worker, workers: 3 });
    expect(batches).toEqual(
      Array.from({ length: 20 }, (_, i) => ({ worker, threadId, byte: worker + 3 * i })),
    );
    return threadId;
  });
  expect(new Set(threads).size).toBe(3);
});

test('stop lets each worker finish, and is not reported as a failure', async () => {
  const pool = await start(2);
  await pool.stop();
  workers = undefined;
  const finished = heard.filter(({ message }) => message.kind === 'log' && message.message === 'stopped');
  expect(finished.map(({ worker }) => worker).sort()).toEqual([0, 1]);
  expect(failures).toEqual([]);
});

test.each([
  ['throws', 255, /worker failed/],
  ['dies', 254, /ended|exited/],
])('a worker that %s is reported as a failure once', async (_, byte, reason) => {
  const pool = await start(2);
  pool.send(1, batch(byte), 1, 0, ignore);
  await until(() => failures.length > 0);
  await sleep(50);
  expect(failures.length).toBe(1);
  expect(failures[0].message).toMatch(reason);
});
