/** Backups, defragmentation and checks of etcd shards. The gRPC library is slow to load, so it is loaded on use. */
import { join } from 'node:path';
import type { ShardSettings } from '../../../platform/config/shards.ts';
import type { Maintenance } from '../../maintenance.ts';
import { readAccess } from '../grpc/credentials.ts';
import { readSnapshot } from './snapshot-file.ts';

/** A snapshot, as `etcdutl snapshot restore` reads it. */
const fileOf = ({ name }: ShardSettings): string => `${name}.db`;

export const ETCD_MAINTENANCE: Maintenance = {
  openCopier: (_, backupFolder) => ({
    fileOf,
    copy: async (shard, revision, warn) => {
      const { saveSnapshot } = await import('./snapshot.ts');
      await saveSnapshot(shard, join(backupFolder, fileOf(shard)), revision, warn);
      return true;
    },
  }),

  defragment: async (...args) => (await import('./defrag.ts')).defragment(...args),

  readCredentials: (shard) => {
    const access = readAccess(shard);
    access.password();
    if (!access.tls) return {};
    const { ca, cert } = access.certificates();
    return { ca: ca?.toString(), cert: cert?.toString() };
  },

  readCopyKeys: (path) => readSnapshot(path).keys,

  loadServerCheck: async () => (await import('./check-shard.ts')).checkShard,
};
