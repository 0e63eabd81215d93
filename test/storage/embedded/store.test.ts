/** Tests of the embedded store only. test/storage/conformance has the tests for every store. */
import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Worker } from 'node:worker_threads';
import { open } from 'lmdb';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { causeOf } from '../../../src/storage/outage.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import { Environment } from '../../../src/storage/embedded/environment.ts';
import { Snapshot } from '../../../src/storage/embedded/snapshot.ts';
import { openEmbeddedStore } from '../../../src/storage/embedded/store.ts';
import { ShardError, type Change, type ShardStore, type WatchEvent } from '../../../src/storage/store.ts';
import { compileScript, type Script } from './compile.ts';
import type { ThreadTask } from './thread.ts';
import { until } from '../../../harness/patience.ts';
import { usePatientDisk } from '../patient-disk.ts';

usePatientDisk();

let folder: string;
let store: ShardStore;

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'holdfast-embedded-'));
  store = openEmbeddedStore({ name: 's0', folder: join(folder, 's0') });
});
afterEach(async () => {
  await store.close();
  rmSync(folder, { recursive: true });
});

const text = (value: string): Uint8Array => new TextEncoder().encode(value);

function put(...keys: string[]): Promise<{ revision: number }> {
  return store.txn({ compares: [], changes: keys.map((key) => ({ put: key, value: text(key) })) });
}

async function keys(from = '', to = '\uffff'): Promise<string[]> {
  const page = await store.range(from, to, { limit: 1_000_000, keysOnly: true });
  return page.entries.map((entry) => entry.key);
}

async function reopen(): Promise<void> {
  await store.close();
  store = openEmbeddedStore({ name: 's0', folder: join(folder, 's0') });
}

async function rejection(call: Promise<unknown>): Promise<ShardError> {
  const error: unknown = await call.then(
    () => undefined,
    (reason: unknown) => reason,
  );
  expect(error).toBeInstanceOf(ShardError);
  expect((error as ShardError).outcome).toBe('rejected');
  return error as ShardError;
}

describe('revisions', () => {
  it('rise by one with every transaction that changes something, and only then', async () => {
    expect((await store.status()).revision).toBe(0);
    expect((await put('a', 'b')).revision).toBe(1);
    expect((await store.txn({ compares: [], changes: [] })).revision).toBe(1);
    expect(
      (await store.txn({ compares: [], changes: [{ delete: 'none' }, { delete: 'x', upTo: 'y' }] })).revision,
    ).toBe(1);
    const failed = await store.txn({ compares: [{ key: 'a', modRevision: 7 }], changes: [{ delete: 'a' }] });
    expect(failed).toEqual({ succeeded: false, revision: 1, found: [] });
    expect((await store.txn({ compares: [], changes: [{ delete: 'b' }] })).revision).toBe(2);
    expect((await put('c')).revision).toBe(3);
    expect((await store.get('a'))?.modRevision).toBe(1);
  });

  it('survive a restart, with the data', async () => {
    await put('a');
    await put('b');
    await reopen();
    expect((await store.get('b'))?.modRevision).toBe(2);
    expect(await keys()).toEqual(['a', 'b']);
    expect((await put('a')).revision).toBe(3);
  });

  it('of the past cannot be read', async () => {
    const { revision } = await put('a');
    expect((await store.range('a', 'b', { limit: 1, revision })).entries).toHaveLength(1);
    await put('b');
    expect((await rejection(store.range('a', 'b', { limit: 1, revision }))).message).toContain('no history');
  });
});

describe('keys and values', () => {
  it('are listed in byte order, without the reserved keys', async () => {
    const names = ['b', 'a', 'a/', 'a0', 'é', '\u{1f512}', '\uffee', 'Z'];
    await put(...names);
    expect(await keys('', '\u{10ffff}')).toEqual([...names].sort((a, b) => Buffer.compare(text(a), text(b))));
    expect(await keys('b', 'a')).toEqual([]);
    expect(await keys('a', 'a')).toEqual([]);
    expect(await keys('', '')).toEqual([]);
  });

  it('have the right revision in a keys-only listing, however large their values are', async () => {
    const value = new Uint8Array(1_000_000);
    for (let i = 10; i < 30; i++) {
      await store.txn({ compares: [], changes: [{ put: `big${i}`, value }] });
    }
    const found: [string, number][] = [];
    let pages = 0;
    for (let from = 'big', more = true; more; pages++) {
      const page = await store.range(from, 'bih', { limit: 100, keysOnly: true });
      for (const { key, modRevision } of page.entries) found.push([key, modRevision]);
      from = `${found.at(-1)![0]}\0`;
      more = page.more;
    }
    expect(found).toEqual(Array.from({ length: 20 }, (_, i) => [`big${i + 10}`, i + 1]));
    expect(pages).toBe(2);
  });

  it('that cannot be stored are rejected, together with their whole transaction', async () => {
    for (const key of ['', 'k'.repeat(1_025)]) {
      await rejection(put('good', key));
      await rejection(store.get(key));
      await rejection(store.commit({ ...commitOf('t', 1, 1), journalKey: key }));
    }
    expect(await keys()).toEqual([]);
    await put('k'.repeat(1_024));
    expect(await keys()).toHaveLength(1);
  });

  it('are copied when written and when read', async () => {
    const value = new Uint8Array(100_000).fill(1);
    await store.txn({ compares: [], changes: [{ put: 'a', value }] });
    value.fill(2);
    const small = await store.get('a');
    const page = await store.range('a', 'b', { limit: 5 });
    await store.txn({ compares: [], changes: [{ put: 'a', value }] });
    for (let i = 0; i < 50; i++) await put(`filler${i}`);
    expect(small!.value.every((byte) => byte === 1)).toBe(true);
    expect(page.entries[0].value.every((byte) => byte === 1)).toBe(true);
    small!.value.fill(9);
    expect((await store.get('a'))!.value[0]).toBe(2);
  });
});

function commitOf(name: string, seq: number, expectedRevision: number, changes: readonly Change[] = []) {
  const buffer = new Uint8Array(2_048 + 1_000).fill(seq);
  const journalKey = `journal/${name}/${String(seq).padStart(12, '0')}`;
  const termValue = text(String(seq));
  return {
    termKey: `term/${name}`,
    termValue,
    expectedRevision,
    journalKey,
    buffer,
    entryAt: 2_048,
    entryEnd: buffer.length,
    changes,
  };
}

describe('large deletions', () => {
  it('run in steps, with other writes in between', async () => {
    const count = 25_000;
    for (let at = 0; at < count; at += 5_000) {
      await put(
        ...Array.from({ length: 5_000 }, (_, i) => `journal/dead/${String(at + i).padStart(12, '0')}`),
      );
    }
    const { revision } = await put('term/t', 'journal/deaf');
    const deletion = store.txn({
      compares: [{ key: 'term/dead', modRevision: 0 }],
      changes: [{ delete: 'journal/dead/', upTo: 'journal/dead0' }, { delete: 'term/t0' }],
    });
    const order: string[] = [];
    const deleted = deletion.then(() => order.push('deleted'));
    expect((await store.commit(commitOf('t', 1, revision))).succeeded).toBe(true);
    order.push('committed');
    await deleted;
    expect(order).toEqual(['committed', 'deleted']);
    expect(await keys()).toEqual(['journal/deaf', 'journal/t/000000000001', 'term/t']);
  });

  it('stop when a compare fails', async () => {
    await put(...Array.from({ length: 5_000 }, (_, i) => `k${i}`));
    const deletion = store.txn({
      compares: [{ key: 'guard', modRevision: 0 }],
      changes: [{ delete: 'k', upTo: 'l' }],
    });
    await put('guard');
    expect((await deletion).succeeded).toBe(false);
    expect((await keys('k', 'l')).length).toBeGreaterThan(0);
  });

  it('are atomic when their transaction also writes', async () => {
    await put('term/t', ...Array.from({ length: 5_000 }, (_, i) => `k${i}`));
    const done = await store.commit(commitOf('t', 1, 1, [{ delete: 'k', upTo: 'l' }]));
    expect(done).toEqual({ succeeded: true, revision: 2 });
    expect(await keys('k', 'l')).toEqual([]);
  });
});

describe('a thread that could not write in time', () => {
  it('gets the outcome `rejected`, and the write never takes effect', async () => {
    const { commitTimeoutMs } = LIMITS;
    Object.assign(LIMITS, { commitTimeoutMs: 50 });
    const late = put('late');
    // The thread is blocked: the transaction has not run when the deadline comes.
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, LIMITS.commitTimeoutMs + 100);
    expect(causeOf(await rejection(late))).toBe('a write timed out (the disk took more than 50 ms)');
    Object.assign(LIMITS, { commitTimeoutMs });
    await put('after');
    expect(await keys()).toEqual(['after']);
    expect((await store.status()).revision).toBe(1);
  });
});

describe('the data in the folder', () => {
  it('is created on demand, and closed with its last user', async () => {
    const path = join(folder, 'a', 'b');
    const one = openEmbeddedStore({ name: 'x', folder: path });
    const two = openEmbeddedStore({ name: 'x', folder: path });
    expect(existsSync(join(path, 'data.mdb'))).toBe(true);
    await one.close();
    await one.close();
    await rejection(one.get('a'));
    await two.txn({ compares: [], changes: [{ put: 'a', value: text('a') }] });
    await two.close();
    expect(() => openEmbeddedStore({ name: 'x', folder: join(path, 'data.mdb') })).toThrow();
  });

  it('is rejected if it belongs to another program', async () => {
    const path = join(folder, 'foreign');
    const foreign = open({ path, noSubdir: false });
    await foreign.put('key', 'value');
    await foreign.close();
    expect(() => openEmbeddedStore({ name: 'x', folder: path })).toThrow('holds data of another program');
  });
});

describe('threads', () => {
  let thread: Script;

  beforeAll(() => {
    thread = compileScript('thread');
  });
  afterAll(() => thread.remove());

  function run(name: string, rounds: number): Promise<number[]> {
    const workerData: ThreadTask = { folder: join(folder, 's0'), name, rounds };
    return new Promise((resolve, reject) => {
      const worker = new Worker(thread.path, { workerData });
      worker.once('message', resolve);
      worker.once('error', reject);
    });
  }

  it("see each other's writes, and their transactions are totally ordered", async () => {
    const rounds = 150;
    const revisions = await Promise.all(['a', 'b', 'c'].map((name) => run(name, rounds)));
    for (const own of revisions) expect(own).toEqual([...own].sort((a, b) => a - b));
    const all = revisions.flat().sort((a, b) => a - b);
    expect(all).toEqual(Array.from({ length: all.length }, (_, i) => i + 1));
    expect(Buffer.from((await store.get('shared'))!.value).toString()).toBe(String(3 * rounds));
    expect(await keys('journal/', 'journal0')).toHaveLength(3 * rounds);
  });

  it('have their writes reported to a watch in another thread', async () => {
    const events: WatchEvent[] = [];
    const { revision } = await put('gone');
    const resets: Error[] = [];
    const watch = store.watch(
      '',
      '\uffff',
      revision,
      (some) => events.push(...some),
      (reason) => resets.push(reason),
    );
    await run('a', 5);
    await store.txn({ compares: [], changes: [{ delete: 'gone' }] });
    await until(
      () => expect(events.some(({ key, value }) => key === 'gone' && value === undefined)).toBe(true),
      { timeout: 25_000 },
    );
    await until(() => expect(events.filter(({ key }) => key === 'shared')).toHaveLength(5));
    watch.close();
    expect(events).toContainEqual({ ...(await store.get('shared')), value: text('5') });
    expect(resets).toEqual([]);
  });
});

describe('a watch', () => {
  let events: WatchEvent[];
  let resets: Error[];
  const watchFrom = (at: number) =>
    store.watch(
      'seen/',
      'seen0',
      at,
      (some) => events.push(...some),
      (reason) => resets.push(reason),
    );
  beforeEach(() => void ([events, resets] = [[], []]));

  it('from the past starts if there were only plain commits since, and otherwise reports a reset', async () => {
    const { revision } = await put('term/t');
    await store.commit(commitOf('t', 1, revision));
    const watch = watchFrom(revision);
    await put('seen/a');
    await until(() => expect(events.map((event) => event.key)).toEqual(['seen/a']));
    watch.close();
    expect(resets).toEqual([]);
    watchFrom(revision);
    await until(() => expect(resets.length).toBe(1));
  });

  it('reads no keys, however many it covers', async () => {
    const { revision } = await put(...Array.from({ length: 100 }, (_, i) => `seen/${i}`));
    const scans = vi.spyOn(Snapshot.prototype, 'keys');
    onTestFinished(() => scans.mockRestore());
    watchFrom(revision);
    await put('other');
    const last = await put('seen/7');
    await until(() =>
      expect(events).toEqual([{ key: 'seen/7', value: text('seen/7'), modRevision: last.revision }]),
    );
    expect(scans).not.toHaveBeenCalled();
  });

  it('is reset by the deletion of a range that overlaps its own', async () => {
    watchFrom((await put('seen/a', 'other/a')).revision);
    await store.txn({ compares: [], changes: [{ delete: 'other/', upTo: 'seen/' }] });
    await put('seen/b');
    await until(() => expect(events).toHaveLength(1));
    await store.txn({ compares: [], changes: [{ delete: 'other/', upTo: 'seen/b' }] });
    await until(() => expect(resets).toHaveLength(1));
  });

  it('is reset by the write after one with an unknown outcome', async () => {
    watchFrom((await put('seen/a')).revision);
    const write = vi.spyOn(Environment.prototype, 'write');
    onTestFinished(() => write.mockRestore());
    write.mockRejectedValueOnce(new ShardError('unknown', 'the disk is slow'));
    await expect(put('seen/b')).rejects.toThrow('the disk is slow');
    await put('other');
    await until(() => expect(resets).toHaveLength(1));
  });
});
