/**
 * `holdfast keys create|list|revoke` manages the API keys in a keys file. A new
 * key is shown once; the file stores its hash. Running services read the file
 * again when it changes.
 */
import { shown } from '../../platform/config/error.ts';
import { type KeyEntry, readKeysFile } from '../../platform/config/access/keys.ts';
import { CommandError, deliver, Exit } from '../exit.ts';
import { addEntry, removeEntry } from './key-file.ts';
import { idIn, type KeyFlags, newKey, untilText } from './key-flags.ts';
import { type Output, writeKeys } from './key-table.ts';

export interface FileOptions {
  readonly file: string;
  readonly json?: boolean;
}

const RELOAD =
  'only this file has changed, which its processes read again within seconds; for every machine of a cluster, use --cluster';

/** @throws CommandError, ConfigError */
export async function createKey(options: KeyFlags & FileOptions, output: Output, now: number): Promise<void> {
  const { file, json } = options;
  const { key, entry } = newKey(options, now, new Date(now).toISOString());
  const { id } = entry;
  addEntry(file, entry);
  await deliver(json ? JSON.stringify({ id, key }) : key, () => {
    removeEntry(file, id);
    return `The key is removed from ${file} again.`;
  });
  output.say(
    `added key ${id} to ${file}${untilText(entry)}; the file has only its hash, so the key is not shown again; ${RELOAD}`,
  );
}

/** @throws ConfigError */
export function listKeys({ file, json }: FileOptions, output: Output, now: number): void {
  const keys = readKeysFile(file).keys.map((key) => describe(key, now));
  if (json) output.write(JSON.stringify({ keys }));
  else writeKeys(keys, output);
}

/** @throws CommandError, ConfigError */
export function revokeKey(given: string, { file, json }: FileOptions, output: Output): void {
  const id = idIn(given);
  if (!removeEntry(file, id)) {
    throw new CommandError(
      Exit.usage,
      `${file} has no key with the id ${shown(id)}; for a key that the cluster stores, use --cluster`,
    );
  }
  if (json) output.write(JSON.stringify({ id, revoked: true }));
  output.say(`removed key ${id} from ${file}; ${RELOAD}`);
}

function describe(key: KeyEntry, now: number) {
  const { hash: _, expiresAt, ...rest } = key;
  return { ...rest, expired: expiresAt <= now };
}
