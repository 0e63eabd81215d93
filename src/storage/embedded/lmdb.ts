/** Loads LMDB on first use. A process with only etcd shards may never need its native code. */
import { createRequire } from 'node:module';
import type * as Lmdb from 'lmdb';
import { UnsupportedSystem } from '../../platform/errors.ts';

let loaded: typeof Lmdb | undefined;

/** @throws UnsupportedSystem if the package has no binary that runs here */
export function lmdb(): typeof Lmdb {
  try {
    return (loaded ??= createRequire(import.meta.url)('lmdb') as typeof Lmdb);
  } catch (cause) {
    const [why] = (cause as Error).message.split('\n');
    throw new UnsupportedSystem(
      `embedded shards and the audit log need the package lmdb, which does not load on ${process.platform} ` +
        `${process.arch}: ${why}. Install it with its optional dependencies, or use shards in etcd`,
      { cause },
    );
  }
}
