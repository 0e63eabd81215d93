/** Which file systems can hold an embedded shard. LMDB relies on memory maps and file locks. */
import { ConfigError } from '../../platform/config/error.ts';

export const LOCAL_DISK = 'put the folder on a local disk or a persistent block volume';

/** `guest` is a folder of a virtual machine's host. Sandboxes such as gVisor show local disks in that way too. */
type Kind = 'local' | 'network' | 'guest' | 'volatile' | 'unknown';

/** By the magic number that statfs(2) reports on Linux. */
const FILE_SYSTEMS: ReadonlyMap<number, readonly [name: string, kind: Kind]> = new Map([
  [0xef53, ['ext4', 'local']],
  [0x58465342, ['XFS', 'local']],
  [0x9123683e, ['Btrfs', 'local']],
  [0x2fc12fc1, ['ZFS', 'local']],
  [0x6969, ['NFS', 'network']],
  [0x517b, ['SMB', 'network']],
  [0xff534d42, ['SMB', 'network']],
  [0xfe534d42, ['SMB', 'network']],
  [0x00c36400, ['CephFS', 'network']],
  [0x01021997, ['9p', 'guest']],
  [0x786f4256, ['vboxsf', 'guest']],
  [0x65735546, ['FUSE', 'unknown']],
  [0x01021994, ['tmpfs', 'volatile']],
  [0x858458f6, ['ramfs', 'volatile']],
  [0x794c7630, ['overlayfs', 'volatile']],
]);

/** @param type from statfs */
export function fileSystemOf(type: number): readonly [name: string, kind: Kind] {
  const known = process.platform === 'linux' ? FILE_SYSTEMS.get(type >>> 0) : undefined;
  return known ?? ['not a known network file system', 'local'];
}

/** @param type from statfs @throws ConfigError */
export function checkNotOnNetwork(path: string, type: number): void {
  const [name, kind] = fileSystemOf(type);
  if (kind !== 'network') return;
  throw new ConfigError(
    `${path} is on ${name}, a network file system, which can corrupt embedded shards. ` +
      `Fix: ${LOCAL_DISK}, or use etcd`,
  );
}
