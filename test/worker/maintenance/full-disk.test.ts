/** An embedded shard on a small file system that other files fill up. Only root can mount one. */
import { execFileSync, spawnSync } from 'node:child_process';
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { StorageSpace } from '../../../src/worker/shard/storage-space.ts';
import { openEmbeddedStore } from '../../../src/storage/embedded/store.ts';
import { temporaryFolder } from '../../../harness/servers/holdfast.ts';
import { usePatientDisk } from '../../storage/patient-disk.ts';

usePatientDisk();

it('reports that the disk is full until there is space again', async ({ skip, onTestFinished }) => {
  const folder = await temporaryFolder();
  onTestFinished(() => folder.remove());
  const mount = spawnSync('mount', ['-t', 'tmpfs', '-o', 'size=2m', 'tmpfs', folder.path]);
  if (mount.status !== 0) skip('this user can make no file system');
  onTestFinished(() => void execFileSync('umount', ['--lazy', folder.path]));
  const store = openEmbeddedStore({ name: 's0', folder: join(folder.path, 's0') });
  onTestFinished(() => store.close());
  const lines: string[] = [];
  const space = new StorageSpace(store, { log: (_, line) => lines.push(line) });
  const write = () => store.txn({ compares: [], changes: [{ put: 'key', value: new Uint8Array(100_000) }] });

  const other = join(folder.path, 'other');
  expect(() => writeFileSync(other, new Uint8Array(4 * 1024 * 1024))).toThrow('ENOSPC');
  await expect(write()).rejects.toMatchObject({ outcome: 'rejected', noSpace: true });
  space.writeRejected();
  space.update(await store.status(), []);
  expect(space.state).toBe('full');
  expect(lines).toEqual([expect.stringMatching(/^the disk is full: .* "Disk space"$/)]);

  rmSync(other);
  space.update(await store.status(), []);
  expect(space.state).toBe('enough');
  await write();
  expect(lines[1]).toMatch(/^there is enough space again/);
});
