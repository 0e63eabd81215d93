/** Loads a native addon from bytes in memory, without leaving a file that another user could replace. */
import { randomUUID } from 'node:crypto';
import { closeSync, existsSync, openSync, unlinkSync, writeFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';

/**
 * Returns the addon's exports. The dynamic linker needs a file, on a file system that is writable and not mounted
 * `noexec`, so the `folders` are tried in order.
 *
 * @throws Error with the cause for each folder
 */
export function loadPrivateAddon(bytes: Uint8Array, folders: readonly string[]): unknown {
  const causes: string[] = [];
  for (const folder of new Set(folders.map(nearestExisting))) {
    try {
      return loadThrough(folder, bytes);
    } catch (error) {
      causes.push(`in ${folder}, ${(error as Error).message}`);
    }
  }
  throw new Error(causes.join('; '));
}

/** The file loses its name before it gets its content, and is then reached only through its descriptor. */
function loadThrough(folder: string, bytes: Uint8Array): unknown {
  const path = join(folder, `holdfast-${randomUUID()}.node`);
  const descriptor = openSync(path, 'wx', 0o600);
  try {
    unlinkSync(path);
    writeFileSync(descriptor, bytes);
    const addon = { exports: {} };
    process.dlopen(addon, `/proc/self/fd/${descriptor}`);
    return addon.exports;
  } finally {
    closeSync(descriptor);
  }
}

/** A data folder does not exist before the first start, and `doctor` must not create it. */
function nearestExisting(folder: string): string {
  const path = resolve(folder);
  return existsSync(path) ? path : nearestExisting(dirname(path));
}
