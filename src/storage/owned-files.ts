/** Keeps the data folder usable for the service's user when root writes to it. */
import { fsync, lchownSync, lstatSync, statSync } from 'node:fs';
import { mkdir, open, rename, writeFile } from 'node:fs/promises';
import { dirname } from 'node:path';
import { promisify } from 'node:util';
import { threadId } from 'node:worker_threads';

/** If this process is root, gives a file or folder of root's to the owner of the folder that contains it. */
export function inheritOwner(path: string): void {
  if (process.geteuid?.() !== 0) return;
  const { uid, gid } = statSync(dirname(path));
  if (uid === 0 || lstatSync(path).uid !== 0) return;
  try {
    lchownSync(path, uid, gid);
  } catch (error) {
    // Root in a container may lack the capability, or a mapping for that user. It then is the service's user.
    if (!['EPERM', 'EINVAL'].includes((error as NodeJS.ErrnoException).code!)) throw error;
  }
}

/** Replaces a small file atomically, because processes may share the folder. Creates the folder if needed. */
export async function replaceFile(
  path: string,
  content: string | Uint8Array,
  isDurable = true,
): Promise<void> {
  const folder = dirname(path);
  if ((await mkdir(folder, { recursive: true, mode: 0o700 })) !== undefined) inheritOwner(folder);
  const next = `${path}.${process.pid}-${threadId}`;
  await writeFile(next, content, { mode: 0o600, flush: isDurable });
  inheritOwner(next);
  await rename(next, path);
  if (isDurable) await flush(path);
}

/** Flushes a file, and its folder where the file system can do that. */
export async function flush(path: string): Promise<void> {
  const sync = async (name: string): Promise<void> => {
    const handle = await open(name, 'r');
    // Yarn's Plug'n'Play replaces the handle with one whose own sync() throws.
    await promisify(fsync)(handle.fd).finally(() => handle.close());
  };
  await sync(path);
  await sync(dirname(path)).catch(() => undefined);
}
