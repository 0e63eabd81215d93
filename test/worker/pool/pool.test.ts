import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { MessageChannel } from 'node:worker_threads';
import { build } from 'esbuild';
import { afterAll, afterEach, expect, test } from 'vitest';
import { Lanes } from '../../../src/worker/pool/pool.ts';
import type { LaneMessage } from '../../../src/worker/channel/messages.ts';
import { temporaryFolder } from '../../servers/holdfast.ts';
import { until } from '../../patience.ts';

const folder = await temporaryFolder();
afterAll(() => folder.remove());
const worker = join(folder.path, 'echo-worker.mjs');
const source = fileURLToPath(new URL('./echo-worker.ts', import.meta.url));
await build({ entryPoints: [source], outfile: worker, bundle: true, format: 'esm', platform: 'node' });
const identity = { id: 'p', address: '', version: '' };

interface Heard {
  lane: number;
  message: LaneMessage;
}

let heard: Heard[] = [];
let failures: Error[] = [];
let lanes: Lanes | undefined;

afterEach(async () => {
  await lanes?.stop();
  lanes = undefined;
  heard = [];
  failures = [];
});

async function start(count: number): Promise<Lanes> {
  const started = new Lanes({
    lanes: count,
    worker,
    onFailure: (error) => failures.push(error),
  });
  lanes = started;
  const shared = new SharedArrayBuffer(8);
  for (let lane = 0; lane < count; lane++) {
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
    };
    await started.start(lane, setup, (from, message) => heard.push({ lane: from, message }));
  }
  return started;
}

function batch(...bytes: number[]): ArrayBuffer {
  return Uint8Array.from(bytes).buffer;
}

const ignore = (): void => undefined;

test('every task of a lane runs in the thread of that lane, in order', async () => {
  const pool = await start(3);
  for (let i = 0; i < 60; i++) pool.send(i % 3, batch(i), 1, i, ignore);
  await until(() => heard.length === 3 + 60);
  const threads = [0, 1, 2].map((lane) => {
    const [started, ...batches] = heard.flatMap(({ lane: from, message }) =>
      from === lane && message.kind === 'log' ? [message.fields] : [],
    );
    const { threadId } = started;
    expect(started).toMatchObject({ lane, lanes: 3 });
    expect(batches).toEqual(Array.from({ length: 20 }, (_, i) => ({ lane, threadId, byte: lane + 3 * i })));
    return threadId;
  });
  expect(new Set(threads).size).toBe(3);
});

test('stop lets each lane finish, and is not reported as a failure', async () => {
  const pool = await start(2);
  await pool.stop();
  lanes = undefined;
  const finished = heard.filter(({ message }) => message.kind === 'log' && message.message === 'stopped');
  expect(finished.map(({ lane }) => lane).sort()).toEqual([0, 1]);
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
