/** Damages copies of a real data file. A file must be rejected with a message, or LMDB must survive it. */
import { spawnSync } from 'node:child_process';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { beforeAll, expect, it } from 'vitest';
import { ConfigError } from '../../../src/platform/config/error.ts';
import { checkDataFile, dataFileOf } from '../../../src/storage/embedded/data-file.ts';
import { openEmbeddedStore } from '../../../src/storage/embedded/store.ts';
import type { Change } from '../../../src/storage/store.ts';
import { compileScript } from './compile.ts';
import { useFolder } from '../../folder.ts';
import { usePatientDisk } from '../patient-disk.ts';

usePatientDisk();

const PAGE_BYTES = 4_096;

const root = useFolder();
let sound: Buffer;
let copies = 0;

const key = fc.nat(400).map((number) => `key/${String(number).padStart(200, '0')}`);
const change: fc.Arbitrary<Change> = fc.oneof(
  {
    weight: 12,
    arbitrary: fc.record({
      put: key,
      value: fc.constantFrom(0, 30, 1_900, 4_080, 9_000).map((bytes) => Buffer.alloc(bytes, 7)),
    }),
  },
  { weight: 3, arbitrary: fc.record({ delete: key }) },
);

// Writing the file is a test too: each state that LMDB leaves must pass.
beforeAll(async () => {
  const folder = join(root, 'sound');
  const store = openEmbeddedStore({ name: 's0', folder });
  checkDataFile(folder);
  const transactions = await fc.sample(fc.array(change, { maxLength: 60, size: 'max' }), {
    seed: 1,
    numRuns: 60,
  });
  transactions[30] = [{ delete: 'key/', upTo: 'key0' }];
  for (const changes of transactions) {
    await store.txn({ compares: [], changes });
    checkDataFile(folder);
  }
  await store.close();
  sound = readFileSync(dataFileOf(folder));
});

function folderWith(bytes: Uint8Array): string {
  const folder = join(root, `copy-${++copies}`);
  mkdirSync(folder);
  writeFileSync(dataFileOf(folder), bytes);
  return folder;
}

const filled = (value: number, from: number, to?: number): Buffer => Buffer.from(sound).fill(value, from, to);

it.each<[string, () => Uint8Array]>([
  ['empty', () => sound.subarray(0, 0)],
  ['cut within its header', () => sound.subarray(0, 100)],
  ['cut after its header', () => sound.subarray(0, 2 * PAGE_BYTES)],
  ['cut in half', () => sound.subarray(0, sound.length / 2)],
  ['text', () => Buffer.from('not a database\n'.repeat(2_000))],
  ['zeros', () => filled(0, 0)],
  ['without its second header', () => filled(0, PAGE_BYTES, 2 * PAGE_BYTES)],
  ['overwritten after its header', () => filled(0xa5, 8 * PAGE_BYTES)],
])('a file that is %s is not opened, and the error names the file and the remedy', (_, bytes) => {
  const folder = folderWith(bytes());
  const open = () => openEmbeddedStore({ name: 's0', folder });
  expect(open).toThrow(ConfigError);
  expect(open).toThrow(`${dataFileOf(folder)} is damaged: `);
  expect(open).toThrow('Restore the folder from a backup');
  expect(readFileSync(dataFileOf(folder)).equals(bytes())).toBe(true);
});

it.each([0, PAGE_BYTES])('a file of %i bytes from a killed first start counts as new', async (bytes) => {
  const [fresh, used] = [0, 1].map(() => folderWith(sound.subarray(0, bytes)));
  for (const folder of [fresh, used]) writeFileSync(join(folder, 'lock.mdb'), '');
  writeFileSync(join(used, 'commits.dat'), '');
  expect(() => openEmbeddedStore({ name: 's0', folder: used })).toThrow('is damaged');
  const store = openEmbeddedStore({ name: 's0', folder: fresh });
  expect(await store.txn({ compares: [], changes: [{ put: 'a', value: Buffer.of() }] })).toMatchObject({
    revision: 1,
  });
  await store.close();
});

it('LMDB reads and writes every damaged file that passes the check', async () => {
  const sector = fc.nat(sound.length / 512 - 1).map((number) => number * 512);
  const damage = fc.oneof(
    sector.map((at) => () => sound.subarray(0, at)),
    fc.tuple(sector, fc.constantFrom(0, 0xff, 0x41), fc.constantFrom(512, PAGE_BYTES)).map(
      ([at, value, bytes]) =>
        () =>
          filled(value, at, Math.min(at + bytes, sound.length)),
    ),
  );
  const passed: string[] = [];
  const damages = await fc.sample(damage, { seed: 2, numRuns: 90 });
  for (const bytes of damages) {
    const folder = folderWith(bytes());
    try {
      checkDataFile(folder);
      passed.push(folder);
    } catch (error) {
      expect(error).toBeInstanceOf(ConfigError);
    }
  }
  expect(passed.length).toBeGreaterThan(10);
  expect(passed.length).toBeLessThan(damages.length - 10);
  const user = compileScript('user');
  const { status, signal, stderr } = spawnSync(process.execPath, [user.path, ...passed], {
    encoding: 'utf8',
  });
  user.remove();
  expect({ status, signal, stderr }).toEqual({ status: 0, signal: null, stderr: '' });
});
