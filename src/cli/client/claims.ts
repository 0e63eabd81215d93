/** `holdfast acquire`, `renew`, `release`: for scripts that hold a lock over several commands. */
import { addAbortSignal } from 'node:stream';
import { CommandError, deliver, Exit } from '../exit.ts';
import { printHint, writeJson } from './output.ts';
import {
  defaultOwner,
  inheritedOwner,
  modeOf,
  noticeLine,
  openClient,
  type ServiceFlags,
} from './service.ts';
import { quoted, showDuration } from './text.ts';

export interface AcquireFlags extends ServiceFlags {
  /** In milliseconds, like all durations in these flags. */
  readonly ttl: number;
  readonly wait: number;
  readonly shared?: boolean;
  readonly limit?: number;
  readonly permits?: number;
  readonly owner?: string;
}

export interface RenewFlags extends ServiceFlags {
  readonly ttl?: number;
}

/** Far longer than any lock token. */
const INPUT_CHARACTERS_MAX = 4_096;
/** A script may have inherited a standard input that nobody writes to or closes, as under ssh or in CI. */
const INPUT_NOTICE_MS = 1_000;
const INPUT_MS_MAX = 5_000;

/** The lock stays held after the command exits. */
export async function acquire(name: string, flags: AcquireFlags): Promise<void> {
  const owner = flags.owner ?? inheritedOwner() ?? defaultOwner();
  const mode = modeOf(flags);
  const client = openClient(flags);
  const lock = await client.acquire(name, {
    ttlMs: flags.ttl,
    waitMs: flags.wait,
    mode,
    limit: flags.limit,
    permits: flags.permits,
    owner,
    maxHoldMs: 0,
  });
  const { lockToken, fencingToken } = lock;
  const expiresInMs = Math.floor(lock.remainingMs());
  const limit = flags.limit === undefined ? {} : { limit: flags.limit };
  const permits = (flags.permits ?? 1) === 1 ? {} : { permits: flags.permits };
  const result = {
    name,
    lockToken,
    fencingToken,
    mode,
    ...limit,
    ...permits,
    owner,
    ttlMs: flags.ttl,
    expiresInMs,
  };
  await deliver(flags.json ? JSON.stringify(result) : lockToken, () =>
    client.release(name, lockToken).then(
      () => `${quoted(name)} is released again.`,
      (error: Error) => `${quoted(name)} may stay held until it expires: ${error.message}`,
    ),
  );
  if (flags.json) return;
  printHint(`${quoted(name)} is yours for ${showDuration(expiresInMs)}, with fencing token ${fencingToken}.`);
  printHint('The line above is the lock token: renew and release read it from HOLDFAST_LOCK_TOKEN.');
}

export async function renew(name: string, flags: RenewFlags): Promise<void> {
  const renewed = await openClient(flags).renew(name, await lockToken(flags), { ttlMs: flags.ttl });
  if (flags.json) return writeJson({ name, ...renewed });
  printHint(`${quoted(name)} is yours for ${showDuration(renewed.expiresInMs)} more.`);
}

export async function release(name: string, flags: ServiceFlags): Promise<void> {
  await openClient(flags).release(name, await lockToken(flags));
  if (flags.json) return writeJson({ name, released: true });
  printHint(`${quoted(name)} is released.`);
}

/** The token is a secret, so it has no flag: other users can read command lines. */
async function lockToken(flags: ServiceFlags): Promise<string> {
  const token = process.env['HOLDFAST_LOCK_TOKEN']?.trim() || (await readInput(flags));
  if (token !== '') return token;
  throw new CommandError(
    Exit.usage,
    'no lock token given: set HOLDFAST_LOCK_TOKEN, or write it to standard input',
  );
}

/**
 * Returns the first line, but only at the end of the input: in `{ holdfast acquire job; work; } | holdfast release job`,
 * that is the end of the work. The time limit applies until a token begins.
 */
async function readInput({ json }: ServiceFlags): Promise<string> {
  if (process.stdin.isTTY) return '';
  const notice = `HOLDFAST_LOCK_TOKEN is empty; waiting up to ${showDuration(INPUT_MS_MAX)} for a token on standard input`;
  const aborter = new AbortController();
  const timers = [
    setTimeout(() => process.stderr.write(noticeLine(notice, json)), INPUT_NOTICE_MS),
    setTimeout(() => aborter.abort(), INPUT_MS_MAX),
  ];
  let line = '';
  try {
    for await (const chunk of addAbortSignal(aborter.signal, process.stdin).setEncoding('utf8')) {
      line = (line + (chunk as string)).trimStart().replace(/\n.*/s, '\n');
      if (line.length > INPUT_CHARACTERS_MAX)
        throw new CommandError(Exit.usage, 'standard input is too long for a lock token');
      if (line !== '') timers.forEach(clearTimeout);
    }
  } catch (error) {
    if (!aborter.signal.aborted) throw error;
  } finally {
    timers.forEach(clearTimeout);
  }
  return line.trim();
}
