/** Copies an embedded shard while it is written. This process plays both the server and the copier. */
import { existsSync, mkdirSync, readdirSync, rmdirSync, writeFileSync } from 'node:fs';
import type * as Fs from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import { LIMITS } from '../../../src/platform/limits.ts';
import { ShardCopier } from '../../../src/storage/embedded/copy.ts';
import { type FolderLock, lockFolder } from '../../../src/storage/embedded/folder-lock.ts';
import { requestFiles, SnapshotPins } from '../../../src/storage/embedded/snapshot-pins.ts';
import { openEmbeddedStore } from '../../../src/storage/embedded/store.ts';
import { eachEntry, type ShardStore } from '../../../src/storage/store.ts';
import { temporaryFolder } from '../../../harness/servers/holdfast.ts';
import { usePatientDisk } from '../patient-disk.ts';

usePatientDisk();

/** Runs after the copier has read the meta pages, and before it reads the rest of the file. */
const duringCopy = vi.hoisted(() => vi.fn<() => Promise<void>>());
vi.mock('node:fs/promises', async (original) => {
  const fs = await original<typeof Fs>();
  const writeFile: typeof fs.writeFile = async (...args) => {
    await duringCopy();
    return fs.writeFile(...args);
  };
  return { ...fs, writeFile };
});

const KEYS = 100;
const SILENT = { info: () => {}, warn: () => {} };
let folder: Awaited<ReturnType<typeof temporaryFolder>>;
let data: string;
let lock: FolderLock;
let store: ShardStore;

beforeEach(async () => {
  folder = await temporaryFolder();
  data = join(folder.path, 'data');
  lock = lockFolder(data);
  store = openEmbeddedStore({ name: 's0', folder: join(data, 's0') });
  await fill(1);
});
afterEach(async () => {
  vi.useRealTimers();
  duringCopy.mockReset();
  await store.close();
  lock.release();
  await folder.remove();
});

async function fill(byte: number): Promise<void> {
  const value = new Uint8Array(500).fill(byte);
  await store.txn({
    compares: [],
    changes: Array.from({ length: KEYS }, (_, i) => ({ put: `k${i}`, value })),
  });
}

function startPins(): SnapshotPins {
  const pins = new SnapshotPins(data, SILENT);
  onTestFinished(() => pins.stop());
  return pins;
}

const copy = (shard = 's0'): Promise<void> => new ShardCopier(data).copy(shard, join(folder.path, 'copy'));

it('copies one snapshot, although every key is rewritten many times meanwhile', async () => {
  startPins();
  duringCopy.mockImplementation(async () => {
    for (let byte = 2; byte < 30; byte++) await fill(byte);
  });
  await copy();
  const copied = openEmbeddedStore({ name: 's0', folder: join(folder.path, 'copy') });
  const bytes: number[] = [];
  await eachEntry(copied, 'k', {}, ({ value }) => void bytes.push(value[0]));
  await copied.close();
  expect(bytes).toEqual(Array.from({ length: KEYS }, () => 1));
  expect(readdirSync(data).sort()).toEqual(['holdfast.lock', 's0']);
});

it('rejects the copy if the server stops meanwhile', async () => {
  const pins = startPins();
  duringCopy.mockImplementation(async () => pins.stop());
  await expect(copy()).rejects.toThrow('stopped or restarted');
});

it('rejects the copy if another process has taken the folder meanwhile', async () => {
  startPins();
  duringCopy.mockImplementation(async () => writeFileSync(join(data, 'holdfast.lock'), '{"pid":1}'));
  await expect(copy()).rejects.toThrow('stopped or restarted');
});

it('reports why the server could not pin a shard, and does not create it', async () => {
  startPins();
  await expect(copy('s9')).rejects.toThrow(/s9 has no data/);
  expect(existsSync(join(data, 's9'))).toBe(false);
});

it('releases the snapshot of a copier that has died', () => {
  vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] });
  const pins = new SnapshotPins(data, SILENT);
  const { wanted, pinned } = requestFiles(data, '1', 's0');
  writeFileSync(wanted, '');
  vi.advanceTimersByTime(LIMITS.backupSilenceMs / 2);
  expect(existsSync(pinned)).toBe(true);
  vi.advanceTimersByTime(LIMITS.backupSilenceMs);
  expect(existsSync(pinned)).toBe(false);
  pins.stop();
});

it('counts every failed poll, and logs the first failure and the recovery', () => {
  vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] });
  const log = { info: vi.fn(), warn: vi.fn() };
  const pins = new SnapshotPins(data, log);
  onTestFinished(() => pins.stop());
  // These look like leftovers of an earlier process, and can't be deleted as files.
  const obstacles = ['1', '2'].map((id) => requestFiles(data, id, 's0').pinned);
  for (const path of obstacles) mkdirSync(path);
  vi.advanceTimersByTime(3 * LIMITS.backupPollMs);
  expect(pins.failedPolls).toBe(3);
  expect(log.warn.mock.calls).toEqual([
    [{ folder: data, error: expect.stringContaining('EISDIR') }, expect.stringContaining('backup')],
  ]);
  expect(log.info).not.toHaveBeenCalled();
  for (const path of obstacles) rmdirSync(path);
  vi.advanceTimersByTime(3 * LIMITS.backupPollMs);
  expect(pins.failedPolls).toBe(3);
  expect(log.info).toHaveBeenCalledOnce();
});
