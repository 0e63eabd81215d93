import { expect, test } from 'vitest';
import { checkNotOnNetwork } from '../../../src/storage/embedded/file-system.ts';

test.runIf(process.platform === 'linux')('a data folder on a network file system is rejected by name', () => {
  const [ext4, tmpfs, plan9, nfs, cifs] = [0xef53, 0x01021994, 0x01021997, 0x6969, 0xff534d42 | 0];
  for (const type of [ext4, tmpfs, plan9]) checkNotOnNetwork('/data', type);
  expect(() => checkNotOnNetwork('/data', nfs)).toThrow('/data is on NFS');
  expect(() => checkNotOnNetwork('/data', cifs)).toThrow('/data is on SMB');
});
