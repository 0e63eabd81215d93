/** Writes files and folders that only their owner can read. */
import {
  closeSync,
  fchownSync,
  fsyncSync,
  mkdirSync,
  openSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';

export interface Owner {
  readonly uid: number;
  readonly gid: number;
}

export function makeSecretFolder(path: string): void {
  mkdirSync(path, { recursive: true, mode: 0o700 });
}

/** Creates or replaces each file in one step, so that neither a reader nor a crash finds half of it. */
export function writeSecretFiles(
  folder: string,
  files: Readonly<Record<string, string | Uint8Array>>,
  owner?: Owner,
): void {
  for (const [name, content] of Object.entries(files)) {
    const fresh = join(folder, `.${name}.new`);
    rmSync(fresh, { force: true });
    const file = openSync(fresh, 'wx', 0o600);
    try {
      writeFileSync(file, content);
      if (owner !== undefined) fchownSync(file, owner.uid, owner.gid);
      fsyncSync(file);
    } finally {
      closeSync(file);
    }
    renameSync(fresh, join(folder, name));
  }
}
