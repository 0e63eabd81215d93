/** Turns the arguments of `holdfast keys` into a key, in the same way for a file and for a cluster. */
import type { ZodError } from 'zod';
import { ConfigError, shown } from '../../platform/config/error.ts';
import { type KeyInput, keySchema, makeKey } from '../../platform/config/access/keys.ts';
import { CommandError, Exit } from '../exit.ts';
import { describeTime, timeOf } from '../times.ts';

export interface KeyFlags {
  readonly principal: string;
  readonly namespace?: string;
  readonly prefix?: readonly string[];
  readonly right?: readonly string[];
  /** A time, or `90d`. */
  readonly expires?: string;
  readonly comment?: string;
}

const DAY_MS = 86_400_000;
const DAYS_MAX = 36_500;

/** Names of the flags that differ from the field names of an entry. */
const FLAGS: Readonly<Record<string, string>> = { prefixes: 'prefix', rights: 'right' };

/** @param created is put into the entry @throws CommandError */
export function newKey(flags: KeyFlags, now: number, created?: string): { key: string; entry: KeyInput } {
  const { key, id, hash } = makeKey();
  const { principal, namespace, prefix, right, comment } = flags;
  const expires = flags.expires === undefined ? undefined : expiryOf(flags.expires, now);
  const entry = {
    id,
    hash,
    principal,
    ...(namespace !== undefined && { namespace }),
    ...(prefix !== undefined && { prefixes: prefix }),
    rights: right?.map((one) => one.toLowerCase()) ?? ['lock'],
    ...(created !== undefined && { created }),
    ...(expires !== undefined && { expires }),
    ...(comment !== undefined && { comment }),
  };
  const parsed = keySchema.safeParse(entry);
  if (!parsed.success) throw wrongFlag(parsed.error, entry);
  if (expires !== undefined && Date.parse(expires) <= now) {
    throw usage('expires', flags.expires, 'a time in the future');
  }
  return { key, entry: entry as KeyInput };
}

/** Continues the sentence about a new key. */
export function untilText({ expires }: KeyInput): string {
  return typeof expires === 'string' ? `; it expires at ${describeTime(expires)}` : '';
}

/** Accepts a whole pasted key, too: only its id is used, and the key is not shown. */
export function idIn(given: string): string {
  return /^hf_([a-z0-9]+)_/.exec(given)?.[1] ?? given;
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
