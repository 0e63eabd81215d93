/**
 * Tests the embedded store on a file system that is full or denies access. The errors are injected, so no
 * root is needed.
 */
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { constants, tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { LIMITS } from '../../../src/platform/limits.ts';
import { DiskGuard } from '../../../src/storage/embedded/disk-guard.ts';
import { openEmbeddedStore } from '../../../src/storage/embedded/store.ts';
import { COMMIT_HEADROOM, getMany, type ShardStore } from '../../../src/storage/store.ts';
import { failureOf } from '../conformance/scene.ts';
import { usePatientDisk } from '../patient-disk.ts';

usePatientDisk();

let root: string;
let freeBytes: number;

beforeEach(() => {
  root = fs.mkdtempSync(join(tmpdir(), 'holdfast-disk-'));
  freeBytes = LIMITS.diskReserveBytes;
  const statfs = () => ({ blocks: 2 ** 30, bsize: 1, bfree: freeBytes, bavail: freeBytes });
  vi.spyOn(fs, 'statfsSync').mockImplementation(statfs as unknown as typeof fs.statfsSync);
  syncBuiltinESMExports();
});
afterEach(() => {
  vi.restoreAllMocks();
  syncBuiltinESMExports();
  fs.rmSync(root, { recursive: true });
});

const open = (): ShardStore => openEmbeddedStore({ name: 's0', folder: join(root, 'data', 's0') });
const put = (store: ShardStore, key: string) =>
  store.txn({ compares: [], changes: [{ put: key, value: Buffer.of(1) }] });

function systemError(code: 'EACCES' | 'EDQUOT'): Error {
  return Object.assign(new Error(code), { code, errno: -constants.errno[code] });
}

it('small writes may use the reserve, and only deletions its last eighth', async () => {
  const store = open();
  const { revision } = await put(store, 'term');
  await put(store, 'old');
  freeBytes--;
  const large = { put: 'large', value: new Uint8Array(LIMITS.diskReserveBytes / 2) };
  expect(await failureOf(store.txn({ compares: [], changes: [large] }))).toMatchObject({ noSpace: true });
  await put(store, 'old');
  freeBytes = LIMITS.diskReserveBytes / 8;
  const entry = {
    buffer: new Uint8Array(COMMIT_HEADROOM + 1),
    entryAt: COMMIT_HEADROOM,
    entryEnd: COMMIT_HEADROOM + 1,
  };
  const commit = {
    termKey: 'term',
    expectedRevision: revision,
    termValue: Buffer.of(2),
    journalKey: 'j',
    ...entry,
    changes: [],
  };
  const full = { outcome: 'rejected', noSpace: true };
  expect(await failureOf(store.commit(commit))).toMatchObject(full);
  expect(await failureOf(put(store, 'new'))).toMatchObject(full);
  await store.txn({ compares: [], changes: [{ delete: 'old' }] });
  freeBytes = 0;
  expect(await failureOf(store.txn({ compares: [], changes: [{ delete: 'term' }] }))).toMatchObject(full);
  expect((await getMany(store, ['term', 'old', 'new', 'j'])).map(({ key }) => key)).toEqual(['term']);
  expect((await store.status()).noSpace).toBe(true);
  freeBytes = LIMITS.diskReserveBytes;
  expect((await store.commit(commit)).succeeded).toBe(true);
  expect((await store.status()).noSpace).toBe(false);
  await store.close();
});

it('no store is created on a full disk', () => {
  freeBytes = 0;
  expect(open).toThrow('is full');
  expect(fs.readdirSync(join(root, 'data', 's0'))).toEqual([]);
});

it('after a write has failed, the next one waits until a test write succeeds', () => {
  let now = 0;
  vi.spyOn(performance, 'now').mockImplementation(() => now);
  const write = vi.spyOn(fs, 'writeSync').mockImplementation(() => {
    throw systemError('EDQUOT');
  });
  syncBuiltinESMExports();
  fs.writeFileSync(join(root, 'data.mdb'), '');
  const guard = new DiskGuard(root);
  const cause = Object.assign(new Error('Disk quota exceeded'), { code: constants.errno.EDQUOT });
  expect(guard.failed(cause, 'unknown')).toMatchObject({ outcome: 'unknown', noSpace: true });
  for (now of [1, LIMITS.diskProbeMs, LIMITS.diskProbeMs + 1])
    expect(guard.obstacle()).toMatchObject({ outcome: 'rejected', noSpace: true });
  expect(write).toHaveBeenCalledOnce();
  write.mockRestore();
  syncBuiltinESMExports();
  now += LIMITS.diskProbeMs;
  expect(guard.obstacle()).toBeUndefined();
  expect(fs.readdirSync(root)).toEqual(['data.mdb']);
});

it('a store is created below a folder that may be traversed but not read', async () => {
  const { openSync } = fs;
  const spy = vi.spyOn(fs, 'openSync').mockImplementation((path, ...rest) => {
    if (path === root) throw systemError('EACCES');
    return openSync(path, ...rest);
  });
  syncBuiltinESMExports();
  const store = open();
  expect(spy).toHaveBeenCalledWith(root, 'r');
  expect((await put(store, 'a')).succeeded).toBe(true);
  await store.close();
});
