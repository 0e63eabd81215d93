/** Loads LMDB on first use. A process with only etcd shards may never need its native code. */
import { createRequire } from 'node:module';
import { fileURLToPath } from 'node:url';
import type * as Lmdb from 'lmdb';
import { UnsupportedSystem } from '../../platform/errors.ts';

const require = createRequire(import.meta.url);
/** These characters change the meaning of a path that is put into a URL without escaping. */
const SPECIAL_IN_URL = /[%#?\t\n\r]/;

let loaded: typeof Lmdb | undefined;

/**
 * The package's CommonJS build makes a URL of its own path without escaping it, and then misses its binary below
 * a folder such as `feature%2Fx`. Its ES modules work there.
 */
function entry(): string {
  const commonJs = require.resolve('lmdb');
  return SPECIAL_IN_URL.test(commonJs) ? fileURLToPath(import.meta.resolve('lmdb')) : commonJs;
}

/** @throws UnsupportedSystem if the package has no binary that runs here */
export function lmdb(): typeof Lmdb {
  try {
    return (loaded ??= require(entry()) as typeof Lmdb);
  } catch (cause) {
    const [why] = (cause as Error).message.split('\n');
    throw new UnsupportedSystem(
      `embedded shards and the audit log need the package lmdb, which does not load on ${process.platform} ` +
        `${process.arch}: ${why}. Install it with its optional dependencies, or use shards in etcd`,
      { cause },
    );
  }
}
