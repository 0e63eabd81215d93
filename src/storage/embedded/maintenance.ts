/** Backups and checks of embedded shards. */
import { constants, existsSync, statSync, symlinkSync } from 'node:fs';
import { access, rm } from 'node:fs/promises';
import { basename, join } from 'node:path';
import type { Copier, Maintenance } from '../maintenance.ts';
import { ShardCopier } from './copy.ts';
import { checkDataFile, dataFileOf, hasDataFile } from './data-file.ts';
import { lmdb } from './lmdb.ts';
import { logFilesOf } from './log/file.ts';
import { openEmbeddedStore } from './store.ts';

export const EMBEDDED_MAINTENANCE: Maintenance = {
  openCopier,
  defragment: async (_shard, _result, say) =>
    say('embedded, so it reuses its free space and needs no defragmentation. For etcd, pass --shards'),
  checkFolder: checkLmdbFolder,
  openToRead: (name, folder, scratch) => {
    // Even a reader creates LMDB's lock file, and the server's user might not be able to open this user's.
    const hasData = hasDataFile(folder) && statSync(dataFileOf(folder)).size > 0;
    if (hasData)
      for (const path of [dataFileOf(folder), ...logFilesOf(folder)])
        symlinkSync(path, join(scratch, basename(path)));
    return openEmbeddedStore({ name, folder: scratch, readOnly: hasData });
  },
};

function openCopier(dataFolder: string, backupFolder: string): Copier {
  /** Created late, because it locks the data folder and so would create a missing one. */
  let copier: ShardCopier | undefined;
  return {
    fileOf: ({ name }) => `${name}/data.mdb`,
    copy: async ({ name }) => {
      if (!hasDataFile(join(dataFolder, name))) return false;
      copier ??= new ShardCopier(dataFolder);
      await copier.copy(name, join(backupFolder, name));
      return true;
    },
    withCopy: async ({ name }, work) => {
      const folder = join(backupFolder, name);
      const store = openEmbeddedStore({ name, folder });
      try {
        return await work(store);
      } finally {
        await store.close();
        await rm(join(folder, 'lock.mdb'));
      }
    },
    close: () => copier?.close(),
  };
}

/** Describes the data file of a shard or of the audit log. Throws if LMDB could not open it. */
export async function checkLmdbFolder(folder: string): Promise<string> {
  lmdb();
  if (existsSync(folder)) {
    if (!statSync(folder).isDirectory()) throw new Error(`${folder} is not a folder`);
    for (const path of [dataFileOf(folder), join(folder, 'lock.mdb')])
      await access(existsSync(path) ? path : folder, constants.R_OK | constants.W_OK);
  }
  if (!hasDataFile(folder)) return 'none yet; the first start creates it';
  checkDataFile(folder);
  return 'its structure is intact';
}
