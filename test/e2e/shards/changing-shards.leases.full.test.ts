/** Tests operators who change embedded shards, make mistakes, and restart the process in between. */
import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, test, type TestContext } from 'vitest';
import { LIMITS } from '../../../src/platform/limits.ts';
import { openEmbeddedStore } from '../../../src/storage/embedded/store.ts';
import { slotKey } from '../../../src/storage/slots/records.ts';
import { holdfast } from '../../cli/command.ts';
import {
  type HoldfastServer,
  spawnHoldfast,
  startHoldfast,
  temporaryFolder,
} from '../../../harness/servers/holdfast.ts';
import { HttpClient } from '../http.ts';
import { until } from '../../../harness/patience.ts';

type Weights = Readonly<Record<string, number>>;

const EVENTUALLY = { timeout: 100_000, interval: 100 };
const FAST = ['--rate', '10000'];
const SLOW = ['--rate', '1', '--detach'];

/** A folder in which one server at a time runs. */
async function setUp({ onTestFinished }: TestContext) {
  const { path: folder, remove } = await temporaryFolder();
  let server: HoldfastServer | undefined;
  onTestFinished(async () => {
    await server?.kill();
    await remove();
  });
  const write = async (name: string, weights: Weights): Promise<void> => {
    const shards = Object.entries(weights).map(([name, weight]) => ({ name, engine: 'embedded', weight }));
    await writeFile(join(folder, name), JSON.stringify({ shards }));
  };
  const launch = async (run: typeof startHoldfast, weights: Weights): Promise<HoldfastServer> => {
    await server?.kill();
    await write('serve.yaml', weights);
    return (server = await run({ folder, args: ['--shards', 'serve.yaml', '--workers', '1'] }));
  };
  const shards = (...args: string[]) =>
    holdfast(['shards', ...args], folder, { HOLDFAST_URL: server!.url, XDG_STATE_HOME: folder });
  const get = (path: string) => new HttpClient(server!.url).call('GET', path);
  return {
    folder,
    write,
    shards,
    get,
    kill: () => server!.kill(),
    start: (weights: Weights) => launch(startHoldfast, weights),
    /** Returns the exit code and the output of a start that must fail. */
    async failToStart(weights: Weights): Promise<[number | null, string]> {
      const failing = await launch(spawnHoldfast, weights);
      await until(() => !failing.isRunning || failing.output.includes('listening'), EVENTUALLY);
      return [failing.isRunning ? null : (await failing.ended).code, failing.output];
    },
    async apply(weights: Weights, flags = SLOW) {
      await write('shards.yaml', weights);
      return shards('apply', ...flags);
    },
    async weights(): Promise<Weights> {
      const all: { name: string; weight: number }[] = (await get('/v1/shards?brief=true')).body.shards;
      return Object.fromEntries(all.map(({ name, weight }) => [name, weight]));
    },
  };
}

describe.concurrent('a start', () => {
  test('needs every shard that has slots, or follows the applied plan', async (context) => {
    const { expect } = context;
    const cluster = await setUp(context);
    await cluster.start({ s0: 1, s1: 1, spare: 0 });
    expect(await cluster.failToStart({ s0: 1 })).toEqual([
      78,
      expect.stringMatching(/lacks shard s1, whose slots.*give it weight 0/),
    ]);
    await cluster.start({ s0: 1, s1: 1 });
    expect((await cluster.apply({ s0: 1, s1: 0, s2: 1 })).code).toBe(0);
    // The process is killed during the move, so its terms are still in the shards that the file lacks.
    await cluster.start({ s0: 1 });
    await until(async () => {
      const shards: { slots: number }[] = (await cluster.get('/v1/cluster')).body.shards;
      expect(shards.reduce((sum, { slots }) => sum + slots, 0)).toBe(LIMITS.slots);
    }, EVENTUALLY);
    await cluster.kill();
    await rm(join(cluster.folder, 'data', 's2'), { recursive: true });
    expect(await cluster.failToStart({ s0: 1, s1: 0, s2: 1 })).toEqual([
      78,
      expect.stringMatching(/shard s2 .* is empty: it lost its data.*restore a copy/),
    ]);
  });

  test('reports slots that are in no shard everywhere', async (context) => {
    const { expect } = context;
    const cluster = await setUp(context);
    await cluster.start({ s0: 1 });
    await cluster.kill();
    const store = openEmbeddedStore({ name: 's0', folder: join(cluster.folder, 'data', 's0') });
    await store.txn({ compares: [], changes: [{ delete: slotKey(7) }, { delete: slotKey(8) }] });
    await store.close();
    const server = await cluster.start({ s0: 1 });
    await until(() => expect(server.output).toMatch(/ERROR.*2 of 4096 slots have had no owner/), EVENTUALLY);
    expect(await cluster.get('/readyz')).toMatchObject({ status: 200, body: { unowned: [{ slots: 2 }] } });
    expect((await cluster.get('/metrics')).body).toMatch(/^holdfast_slots_unowned 2$/m);
    expect((await cluster.shards('status')).stderr).toMatch(/2 slots have had no owner for .*shards file/);
  });
});

describe.concurrent('an operator', () => {
  test('undoes the last change of weights, however often it was applied', async (context) => {
    const { expect } = context;
    const cluster = await setUp(context);
    await cluster.start({ s0: 9, s1: 1 });
    // A restart with the new file moves no slot, so the change is the one from the first weights.
    await cluster.start({ s0: 1, s1: 0 });
    expect(await cluster.shards('undo')).toMatchObject({
      code: 64,
      stderr: expect.stringContaining('no change'),
    });
    for (let i = 0; i < 2; i++) expect((await cluster.apply({ s0: 1, s1: 0 })).code).toBe(0);
    expect((await cluster.shards('undo', ...FAST)).code).toBe(0);
    expect(await cluster.weights()).toEqual({ s0: 9, s1: 1 });

    expect((await cluster.apply({ s0: 1, s1: 0 }, FAST)).code).toBe(0);
    // An emptied shard can be removed even if its data was deleted first.
    await cluster.kill();
    await rm(join(cluster.folder, 'data', 's1'), { recursive: true });
    await cluster.start({ s0: 1 });
    expect((await cluster.apply({ s0: 1 })).code).toBe(0);
    expect(await cluster.shards('undo')).toMatchObject({
      code: 64,
      stderr: expect.stringContaining('s1 was removed'),
    });
  });

  test("does not override another operator's change", async (context) => {
    const { expect } = context;
    const cluster = await setUp(context);
    await cluster.start({ s0: 1, s1: 1 });
    const mine = (...args: string[]) => cluster.shards(...args, '--shards', 'mine.yaml');
    await cluster.write('mine.yaml', { s0: 1, s1: 2 });
    expect((await mine('plan')).code).toBe(0);
    expect((await cluster.apply({ s0: 1, s1: 0 })).code).toBe(0);
    expect(await mine('apply', ...SLOW)).toMatchObject({
      code: 75,
      stderr: expect.stringContaining('shards plan'),
    });
    await cluster.write('mine.yaml', { s0: 1, s1: 3 });
    expect((await mine('apply', ...SLOW)).code).toBe(75);
    expect(await cluster.weights()).toEqual({ s0: 1, s1: 0 });

    expect((await mine('plan')).code).toBe(0);
    expect((await cluster.shards('pause')).code).toBe(0);
    expect((await mine('apply', ...SLOW)).code).toBe(75);
    const waiting = mine('apply', '--rate', '1', '--if-version', '2');
    await until(async () => expect(await cluster.weights()).toEqual({ s0: 1, s1: 3 }), EVENTUALLY);
    expect((await cluster.shards('undo', ...SLOW)).code).toBe(0);
    expect(await waiting).toMatchObject({
      code: 75,
      stderr: expect.stringContaining('while slots were moving'),
    });
    // The saved plan has been consumed, so it no longer blocks this apply.
    expect((await mine('apply', ...SLOW)).code).toBe(0);
  });

  test('gets the same result for a file from `shards plan` as from `serve`', async (context) => {
    const { expect } = context;
    const cluster = await setUp(context);
    await cluster.start({ s0: 1, s1: 1 });
    const path = join(cluster.folder, 'shards.yaml');
    const merged =
      '\ufeffshards:\r\n  - &first {name: s0, engine: embedded}\r\n  - {<<: *first, name: s1}\r\n';
    await writeFile(path, merged, 'utf16le');
    expect(await cluster.shards('plan')).toMatchObject({ code: 0, stderr: '' });
    await writeFile(path, 'version: 0\nshards: [{name: s0, engine: embedded}]');
    const served = await holdfast(['serve', '--shards', path], cluster.folder);
    expect(served.code).toBe(78);
    expect(await cluster.shards('plan', '--shards', path)).toEqual(served);
  });
});

test('a cluster grows to 128 shards, and keeps its locks over a restart', async (context) => {
  const { expect } = context;
  const cluster = await setUp(context);
  const weights = Object.fromEntries(Array.from({ length: 128 }, (_, i) => [`s${i}`, 1]));
  const paths = Array.from({ length: 100 }, (_, i) => `/v1/locks/lock-${i}`);
  const acquireAll = async ({ url }: HoldfastServer): Promise<Set<number>> => {
    const http = new HttpClient(url);
    const responses = await Promise.all(
      paths.map((path) => http.call('POST', path, { body: { ttlMs: 600_000 } })),
    );
    return new Set(responses.map(({ status }) => status));
  };
  expect(await acquireAll(await cluster.start({ s0: 1, s1: 1 }))).toEqual(new Set([201]));
  expect(await cluster.apply(weights, [...FAST, '--detach'])).toMatchObject({ code: 0 });
  await until(async () => expect((await cluster.get('/v1/shards?brief=true')).body.slotsToMove).toBe(0), {
    timeout: 400_000,
    interval: 1_000,
  });
  const restarted = await cluster.start(weights);
  await until(async () => {
    const shards: { slots: number }[] = (await cluster.get('/v1/cluster')).body.shards;
    expect(shards.filter(({ slots }) => slots > 0)).toHaveLength(128);
  }, EVENTUALLY);
  expect(await acquireAll(restarted)).toEqual(new Set([409]));
});
