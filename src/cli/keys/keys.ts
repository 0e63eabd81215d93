/**
 * `holdfast keys create|list|revoke` manages the API keys in a keys file. A new
 * key is shown once; the file stores its hash. Running services read the file
 * again when it changes.
 */
import type { ZodError } from 'zod';
import { ConfigError, shown } from '../../platform/config/error.ts';
import {
  type KeyEntry,
  type KeyInput,
  keySchema,
  makeKey,
  readKeysFile,
} from '../../platform/config/access/keys.ts';
import { aligned } from '../client/text.ts';
import { CommandError, deliver, Exit } from '../exit.ts';
import { describeTime, timeOf } from '../times.ts';
import { addEntry, removeEntry } from './key-file.ts';

export interface CreateOptions {
  readonly file: string;
  readonly principal: string;
  readonly namespace?: string;
  readonly prefix?: readonly string[];
  readonly right?: readonly string[];
  /** A time, or `90d`. */
  readonly expires?: string;
  readonly comment?: string;
  readonly json?: boolean;
}

export interface FileOptions {
  readonly file: string;
  readonly json?: boolean;
}

/** Writes results to standard output, and messages about them to standard error. */
export interface Output {
  write(line: string): void;
  say(line: string): void;
}

const DAY_MS = 86_400_000;
const DAYS_MAX = 36_500;
const RELOAD = 'running services read the file again within seconds, or at once on SIGHUP';

/** Names of the flags that differ from the field names of an entry. */
const FLAGS: Readonly<Record<string, string>> = { prefixes: 'prefix', rights: 'right' };

/** @throws CommandError, ConfigError */
export async function createKey(options: CreateOptions, output: Output, now: number): Promise<void> {
  const { key, id, hash } = makeKey();
  const { file, principal, namespace, prefix, right, comment, json } = options;
  const expires = options.expires === undefined ? undefined : expiryOf(options.expires, now);
  const entry = {
    id,
    hash,
    principal,
    ...(namespace !== undefined && { namespace }),
    ...(prefix !== undefined && { prefixes: prefix }),
    rights: right?.map((one) => one.toLowerCase()) ?? ['lock'],
    created: new Date(now).toISOString(),
    ...(expires !== undefined && { expires }),
    ...(comment !== undefined && { comment }),
  };
  const parsed = keySchema.safeParse(entry);
  if (!parsed.success) throw wrongFlag(parsed.error, entry);
  if (expires !== undefined && Date.parse(expires) <= now) {
    throw usage('expires', options.expires, 'a time in the future');
  }
  addEntry(file, entry as KeyInput);
  await deliver(json ? JSON.stringify({ id, key }) : key, () => {
    removeEntry(file, id);
    return `The key is removed from ${file} again.`;
  });
  const until = expires === undefined ? '' : `; it expires at ${describeTime(expires)}`;
  output.say(
    `added key ${id} to ${file}${until}; the file has only its hash, so the key is not shown again; ${RELOAD}`,
  );
}

/** @throws ConfigError */
export function listKeys({ file, json }: FileOptions, output: Output, now: number): void {
  const keys = readKeysFile(file).keys.map((key) => describe(key, now));
  if (json) return output.write(JSON.stringify({ keys }));
  const rows = keys.map(({ id, principal, namespace, rights, prefixes, expires, expired, comment }) => [
    id,
    principal,
    namespace,
    rights.join(','),
    prefixes === undefined ? '(all)' : prefixes.map((prefix) => JSON.stringify(prefix)).join(','),
    expires === undefined ? 'never' : `${expires}${expired ? ' (expired)' : ''}`,
    comment ?? '',
  ]);
  const table = [['ID', 'PRINCIPAL', 'NAMESPACE', 'RIGHTS', 'PREFIXES', 'EXPIRES', 'COMMENT'], ...rows];
  for (const line of aligned(table.map((row) => row.map(printable)))) output.write(line);
}

/** @throws CommandError, ConfigError */
export function revokeKey(id: string, { file, json }: FileOptions, output: Output): void {
  // Accepts a whole pasted key, too: only its id is used, and the key is not shown.
  const wanted = /^hf_([a-z0-9]+)_/.exec(id)?.[1] ?? id;
  if (!removeEntry(file, wanted)) {
    throw new CommandError(Exit.usage, `${file} has no key with the id ${shown(wanted)}`);
  }
  if (json) output.write(JSON.stringify({ id: wanted, revoked: true }));
  output.say(`removed key ${wanted} from ${file}; ${RELOAD}`);
}

function describe(key: KeyEntry, now: number) {
  const { hash: _, expiresAt, ...rest } = key;
  return { ...rest, expired: expiresAt <= now };
}

/** Replaces control characters: a terminal would act on them, and comments may contain line feeds. */
function printable(text: string): string {
  return text.replaceAll(/\p{Cc}/gu, ' ');
}

function expiryOf(text: string, now: number): string {
  const days = /^(\d{1,5})d$/.exec(text)?.[1];
  // A time that the file allows is stored as it was given.
  if (days === undefined)
    return keySchema.shape.expires.safeParse(text).success ? text : timeOf(text, '--expires');
  if (Number(days) < 1 || Number(days) > DAYS_MAX) throw usage('expires', text, `1d–${DAYS_MAX}d`);
  return new Date(now + Number(days) * DAY_MS).toISOString();
}

function wrongFlag(error: ZodError, entry: Readonly<Record<string, unknown>>): CommandError {
  const [issue] = error.issues;
  const name = String(issue.path[0]);
  return usage(FLAGS[name] ?? name, entry[name], issue.message);
}

function usage(flag: string, value: unknown, allowed: string): CommandError {
  return new CommandError(
    Exit.usage,
    new ConfigError(`--${flag} is ${shown(value)}; allowed: ${allowed}`).message,
  );
}
