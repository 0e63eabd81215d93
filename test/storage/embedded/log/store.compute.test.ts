/** The embedded store while commits are only in its log, on real files. */
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { constants, tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import * as fc from 'fast-check';
import { open } from 'lmdb';
import { afterEach, beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import { until } from '../../../../harness/patience.ts';
import { LIMITS } from '../../../../src/platform/limits.ts';
import { ShardCopier } from '../../../../src/storage/embedded/copy.ts';
import { LmdbDatabase } from '../../../../src/storage/embedded/database.ts';
import { BLOCK_BYTES } from '../../../../src/storage/embedded/log/format.ts';
import { EMBEDDED_MAINTENANCE } from '../../../../src/storage/embedded/maintenance.ts';
import { openEmbeddedStore } from '../../../../src/storage/embedded/store.ts';
import {
  type Change,
  COMMIT_HEADROOM,
  type CommitResult,
  getMany,
  type ShardStore,
} from '../../../../src/storage/store.ts';
import { failureOf } from '../../conformance/scene.ts';
import { usePatientDisk } from '../../patient-disk.ts';

usePatientDisk();

let root: string;
let store: ShardStore;
/** Of the term key. */
let revision: number;

const at = (...names: string[]): string => join(root, ...names);

function openShard(name: string): ShardStore {
  const opened = openEmbeddedStore({ name, folder: at(name) });
  onTestFinished(() => opened.close());
  return opened;
}

async function commit(key: string, changes: readonly Change[] = []): Promise<CommitResult> {
  const buffer = Buffer.concat([Buffer.alloc(COMMIT_HEADROOM), Buffer.from(key)]);
  const entry = { journalKey: key, buffer, entryAt: COMMIT_HEADROOM, entryEnd: buffer.length, changes };
  const result = await store.commit({
    termKey: 'term',
    termValue: Buffer.from(key),
    expectedRevision: revision,
    ...entry,
  });
  if (result.succeeded) ({ revision } = result);
  return result;
}

async function journalOf(shard: ShardStore): Promise<string[]> {
  return (await shard.range('j', 'k', { limit: 1_000 })).entries.map(({ value }) => String(value));
}

/** Copies the files as a crash would leave them. */
function crashInto(name: string): void {
  fs.mkdirSync(at(name));
  for (const file of ['data.mdb', 'commits.dat'].filter((one) => fs.existsSync(at('s0', one))))
    fs.copyFileSync(at('s0', file), at(name, file));
}

/** What versions without a log compare with `holdfast 1`. */
async function formatOf(name: string): Promise<string> {
  const db = open({ path: at(name), encoding: 'binary', keyEncoding: 'binary', useVersions: true });
  const format = db.getBinary(Buffer.from('\xffrevision', 'latin1'))!.toString('latin1', 0, 10);
  await db.close();
  return format;
}

function mock(
  name: 'write' | 'fdatasync' | 'statfsSync' | 'openSync' | 'writeSync',
  implementation: (...args: any[]) => unknown,
) {
  const spy = vi.spyOn(fs, name).mockImplementation(implementation as never);
  syncBuiltinESMExports();
  return spy;
}

function restoreMocks(): void {
  vi.restoreAllMocks();
  syncBuiltinESMExports();
}

/** j2 is in LMDB, because the first commit starts the log. j4, j1 and j3 are in its blocks 1 to 3. */
async function start(name: string): Promise<void> {
  store = openEmbeddedStore({ name, folder: at(name) });
  ({ revision } = await store.txn({ compares: [], changes: [{ put: 'term', value: Buffer.of() }] }));
  for (const key of ['j2', 'j4', 'j1', 'j3']) await commit(key);
}

const ALL = ['j1', 'j2', 'j3', 'j4'];

beforeEach(async () => {
  root = fs.mkdtempSync(join(tmpdir(), 'holdfast-log-'));
  await start('s0');
  return () => fs.rmSync(root, { recursive: true });
});
afterEach(async () => {
  restoreMocks();
  await store.close();
});

it('every kind of read sees the commits, and leaves the data file alone', async () => {
  const before = fs.readFileSync(at('s0', 'data.mdb'));
  expect(before.includes('j3')).toBe(false);
  expect(await journalOf(store)).toEqual(ALL);
  expect(await store.range('j', 'k', { limit: 3, keysOnly: true })).toMatchObject({
    entries: [4, 2, 5].map((modRevision) => ({ modRevision })),
    more: true,
    revision,
  });
  const changed = await store.changedAfter('j', 'u', 4, 10);
  expect([changed.entries.map(({ key }) => key), changed.total]).toEqual([['j3', 'term'], 5]);
  (await store.get('term'))!.value.fill(0);
  expect((await getMany(store, ['term', 'j1'])).map(({ value }) => String(value))).toEqual(['j3', 'j1']);
  expect(await store.confirm('term')).toBe(revision);
  expect(fs.readFileSync(at('s0', 'data.mdb')).equals(before)).toBe(true);
});

it('puts and deletions read the same from the log, from LMDB and after a crash', async () => {
  const key = fc.stringMatching(/^x[abc]{0,2}$/);
  const change = fc.oneof(
    fc.record({ put: key, value: fc.constant(Buffer.of(1)) }),
    fc.record({ delete: key }),
    fc.record({ delete: key, upTo: key }),
  ) as fc.Arbitrary<Change>;
  const expected = new Map<string, number>();
  const check = async (shard: ShardStore, from: string): Promise<void> => {
    const wanted = [...expected].filter(([name]) => name >= from).sort(([a], [b]) => (a < b ? -1 : 1));
    for (const keysOnly of [false, true]) {
      const { entries } = await shard.range(from, 'y', { limit: 100, keysOnly });
      expect(entries.map((entry) => [entry.key, entry.modRevision])).toEqual(wanted);
    }
    expect((await shard.get(from))?.modRevision).toBe(expected.get(from));
  };
  const commits = await fc.sample(fc.tuple(fc.array(change, { maxLength: 4 }), key), { numRuns: 200 });
  for (const [i, [changes, from]] of commits.entries()) {
    await commit('j', changes);
    for (const one of changes) {
      if ('put' in one) expected.set(one.put, revision);
      else
        for (const name of expected.keys())
          if (name >= one.delete && name < (one.upTo ?? `${one.delete}\0`)) expected.delete(name);
    }
    // Any transaction moves the commits into LMDB.
    if (i % 7 === 0) await store.txn({ compares: [], changes: [{ delete: 'none' }] });
    await check(store, from);
  }
  crashInto('crashed');
  await check(openShard('crashed'), 'x');
});

it('a commit fails if an earlier one in the log has deleted its term', async () => {
  await commit('j5', [{ delete: 'term' }]);
  expect(await commit('j6')).toEqual({ succeeded: false, revision });
});

it('the status counts the space that logged commits have used and freed', async () => {
  await commit('j5', [{ put: 'large', value: Buffer.alloc(100_000) }]);
  expect((await store.status()).bytesInUse).toBeGreaterThan(100_000);
  await commit('j6', [{ delete: 'large' }]);
  expect((await store.status()).bytesInUse).toBeLessThan(100_000);
});

it('reuses the file when it is full', async () => {
  for (let i = 100; i < 700; i++) await commit(`j${i}`);
  expect(fs.readFileSync(at('s0', 'commits.dat')).includes('j699j699')).toBe(true);
  crashInto('crashed');
  expect(await journalOf(openShard('crashed'))).toHaveLength(604);
});

it('the data file is complete after a close, and marked as incomplete after a crash', async () => {
  crashInto('crashed');
  await store.close();
  expect([await formatOf('s0'), await formatOf('crashed')]).toEqual(['holdfast 1', 'holdfast 3']);
  fs.rmSync(at('s0', 'commits.dat'));
  expect(await journalOf(openShard('s0'))).toEqual(ALL);
});

it('after a crash, readers and backups find the commits and change nothing', async () => {
  crashInto('crashed');
  const before = fs.readFileSync(at('crashed', 'data.mdb'));
  fs.mkdirSync(at('scratch'));
  const doctor = () => EMBEDDED_MAINTENANCE.openToRead!('s0', at('crashed'), at('scratch'));
  for (const openReader of [doctor, () => openShard('crashed')]) {
    const reader = openReader();
    expect(await journalOf(reader)).toEqual(ALL);
    await reader.close();
  }
  const copier = new ShardCopier(root);
  await copier.copy('crashed', at('copy')).finally(() => copier.close());
  expect([fs.readdirSync(at('copy')), await formatOf('copy')]).toEqual([['data.mdb'], 'holdfast 1']);
  expect(await journalOf(openShard('copy'))).toEqual(ALL);
  expect(fs.readFileSync(at('crashed', 'data.mdb')).equals(before)).toBe(true);
});

it('a damaged or missing log stops the start, with its path', () => {
  crashInto('crashed');
  const path = at('crashed', 'commits.dat');
  fs.writeFileSync(path, fs.readFileSync(path).fill(0, 2 * BLOCK_BYTES, 3 * BLOCK_BYTES));
  expect(() => openShard('crashed')).toThrow(/crashed.commits\.dat is damaged: .*revision 4.*backup/);
  fs.rmSync(path);
  expect(() => openShard('crashed')).toThrow(/commits\.dat is damaged: it is missing/);
});

/** Each is given a copy of the log that lacks the last commit. */
const LOSSES: [string, (log: string, copy: string) => void][] = [
  ['deleted', (log) => fs.rmSync(log)],
  ['replaced', (log, copy) => fs.renameSync(copy, log)],
  ['overwritten', (log, copy) => fs.copyFileSync(copy, log)],
  ['truncated', (log) => fs.truncateSync(log)],
];

it.each(LOSSES.flatMap(([how, lose]) => ['busy', 'idle'].map((state) => ({ how, lose, state }))))(
  'a log that is $how while the shard is $state loses no commit, and is reported',
  async ({ how, lose, state }) => {
    const onFailure = vi.fn();
    store.onLogFailure!(onFailure);
    fs.copyFileSync(at('s0', 'commits.dat'), at('copy'));
    await commit('j5');
    lose(at('s0', 'commits.dat'), at('copy'));
    if (state === 'busy') expect((await commit('k')).succeeded).toBe(true);
    else await until(() => expect(fs.readFileSync(at('s0', 'data.mdb')).includes('j5')).toBe(true));
    if (state === 'idle') await store.txn({ compares: [], changes: [{ delete: 'none' }] });
    crashInto('crashed');
    expect(await journalOf(openShard('crashed'))).toEqual([...ALL, 'j5']);
    // The log is used again.
    for (const key of ['j6', 'j7']) await commit(key);
    expect(fs.readFileSync(at('s0', 'commits.dat')).includes('j7j7')).toBe(true);
    crashInto('later');
    expect(await journalOf(openShard('later'))).toEqual([...ALL, 'j5', 'j6', 'j7']);
    expect(onFailure.mock.calls.join()).toBe(`Error: ${at('s0', 'commits.dat')} was ${how}`);
  },
);

it.each(['write', 'writeSync'] as const)(
  'after an I/O error in %s, commits go through LMDB at once, and the log is tried again later',
  async (call) => {
    const onFailure = vi.fn();
    const error = Object.assign(new Error('EIO'), { code: 'EIO', errno: -constants.errno.EIO });
    // A new log is filled synchronously.
    if (call === 'writeSync') {
      await store.close();
      fs.rmSync(at('s0', 'commits.dat'));
      store = openShard('s0');
    }
    store.onLogFailure!(onFailure);
    mock(call, (...args) => {
      if (call === 'writeSync') throw error;
      args.at(-1)(error);
    });
    for (const key of ['j5', 'j6', 'j7']) expect((await commit(key)).succeeded).toBe(true);
    restoreMocks();
    expect(onFailure).toHaveBeenCalledExactlyOnceWith(error);
    crashInto('crashed');
    expect(await journalOf(openShard('crashed'))).toEqual([...ALL, 'j5', 'j6', 'j7']);
    await store.txn({ compares: [], changes: [{ delete: 'none' }] });
    const now = performance.now.bind(performance);
    vi.spyOn(performance, 'now').mockImplementation(() => now() + 60_000);
    for (const key of ['j8', 'j9', 'jx']) await commit(key);
    expect(fs.readFileSync(at('s0', 'commits.dat')).includes('jxjx')).toBe(true);
  },
);

it('no write is confirmed once the data file has been replaced', async () => {
  fs.copyFileSync(at('s0', 'data.mdb'), at('copy'));
  fs.renameSync(at('copy'), at('s0', 'data.mdb'));
  expect(await failureOf(commit('j5'))).toMatchObject({ outcome: 'unknown' });
  const write = store.txn({ compares: [], changes: [{ delete: 'j1' }] });
  expect(await failureOf(write)).toMatchObject({
    outcome: 'rejected',
    message: expect.stringContaining('was deleted or replaced'),
  });
});

it('after a write that found no space, the outcome is unknown, and the next write goes through LMDB', async () => {
  const error = Object.assign(new Error('ENOSPC'), { code: 'ENOSPC', errno: -constants.errno.ENOSPC });
  const write = mock('write', (...args) => args.at(-1)(error));
  expect(await failureOf(commit('j5'))).toMatchObject({ outcome: 'unknown', noSpace: true });
  expect(await journalOf(store)).toEqual(ALL);
  // The retry finds that the first attempt has taken effect.
  await until(async () => expect(await commit('j5')).toEqual({ succeeded: false, revision: revision + 1 }));
  expect(write).toHaveBeenCalledOnce();
  crashInto('crashed');
  expect(await journalOf(openShard('crashed'))).toEqual([...ALL, 'j5']);
});

it('on a full disk the commits stay readable, and a close reports that it leaves them in the log', async () => {
  let free = LIMITS.diskReserveBytes / 16;
  mock('statfsSync', () => ({ blocks: 2 ** 30, bsize: 1, bfree: free, bavail: free }));
  // The store trusts its last reading of the free space for 100 ms.
  await pause(150);
  expect(await store.status()).toMatchObject({ noSpace: true, revision });
  expect(await failureOf(commit('j5'))).toMatchObject({ outcome: 'rejected', noSpace: true });
  const onUnclean = vi.fn();
  await store.close(onUnclean);
  expect(onUnclean).toHaveBeenCalledExactlyOnceWith(expect.objectContaining({ noSpace: true }));
  store = openShard('s0');
  expect(await journalOf(store)).toEqual(ALL);
  // With little space, commits go straight to LMDB.
  free = LIMITS.diskReserveBytes;
  for (const key of ['j5', 'j6']) await commit(key);
  expect(fs.readFileSync(at('s0', 'commits.dat')).includes('j6j6')).toBe(false);
  expect(await journalOf(store)).toEqual([...ALL, 'j5', 'j6']);
});

it('commits go on when the process has no descriptor left for the log', async () => {
  await store.close();
  store = openShard('s0');
  mock('openSync', () => {
    throw Object.assign(new Error('EMFILE'), { code: 'EMFILE' });
  });
  for (const key of ['j5', 'j6']) expect((await commit(key)).succeeded).toBe(true);
});

it('on macOS, every write is followed by the call that empties the cache of the drive', async () => {
  await store.close();
  const platform = Object.getOwnPropertyDescriptor(process, 'platform')!;
  Object.defineProperty(process, 'platform', { value: 'darwin' });
  onTestFinished(() => void Object.defineProperty(process, 'platform', platform));
  const calls: string[] = [];
  const { write } = fs;
  mock('write', (...args) => (calls.push('write'), Reflect.apply(write, fs, args)));
  mock('fdatasync', (_, done) => setImmediate(() => (calls.push('flush'), done())));
  store = openShard('s0');
  for (const key of ['j5', 'j6', 'j7']) await commit(key).then(() => calls.push('respond'));
  // Through LMDB; the first frame, which may overwrite an old one; a later frame.
  expect(calls.join(' ')).toBe('flush respond flush write flush respond write flush respond');
});

it('copies a key into LMDB only once, however many commits have put it', async () => {
  const apply = vi.spyOn(LmdbDatabase.prototype, 'apply');
  await store.status();
  expect(apply.mock.calls.map(([{ key }]) => String(key))).toEqual(['j4', 'j1', 'term', 'j3']);
  expect(await store.get('term')).toMatchObject({ value: Buffer.from('j3'), modRevision: revision });
});
