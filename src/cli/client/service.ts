/** Finds the service's address and API key, and maps its errors to exit codes. */
import { userInfo, hostname } from 'node:os';
import { Holdfast, HoldfastError, LockHeldError, type LockMode } from '../../client/index.ts';
import { isClusterId, urlsOf } from '../../client/holdfast.ts';
import { checkAddresses, keyHintOf, variable } from '../../client/environment.ts';
import { senderOf, systemHost } from '../../client/host.ts';
import type { Access, SendHttp } from '../../client/transport/web-socket.ts';
import { ConfigError } from '../../platform/config/error.ts';
import { CommandError, Exit } from '../exit.ts';
import { printable, quoted, showDuration } from './text.ts';
import { trustOf } from './trust.ts';

export interface ServiceFlags {
  readonly url?: string;
  readonly clusterId?: string;
  readonly apiKey?: string;
  readonly ca?: string;
  readonly json?: boolean;
}

export interface Service {
  readonly url: string;
  readonly apiKey: string | undefined;
  readonly clusterId: string | undefined;
  readonly send?: SendHttp;
}

const URL_DEFAULT = 'http://127.0.0.1:7420';

/** @throws ConfigError: the address or the API key can't be used */
export function openClient(flags: ServiceFlags, say = noticesOf(flags)): Holdfast {
  const warn = (message: string): void => say(printable(message));
  const host = { ...systemHost(accessOf(flags, warn)), warn };
  const settings = { apiKey: apiKeyOf(flags), clusterId: clusterIdOf(flags), url: addressesOf(flags) };
  // A command's exit code says that its lock is released, and it saves no commit by going on.
  return new Holdfast({ ...settings, earlyRelease: false }, host);
}

function noticesOf({ json }: ServiceFlags): (notice: string) => void {
  return (notice) => void process.stderr.write(noticeLine(notice, json));
}

function accessOf(flags: ServiceFlags, warn: (message: string) => void): Access {
  return { trust: trustOf(flags.ca, warn), keyHint: keyHintOf(keySettingOf(flags), apiKeyOf(flags)) };
}

/** A message for standard error that does not end the command. */
export function noticeLine(notice: string, asJson = false): string {
  return asJson ? `${JSON.stringify({ notice })}\n` : `holdfast: ${notice}\n`;
}

/**
 * Returns all addresses, for plain HTTP requests.
 *
 * @throws ConfigError: an address, the API key or the authority's certificate can't be used
 */
export function serversOf(flags: ServiceFlags): Service[] {
  const send = senderOf(accessOf(flags, noticesOf(flags)));
  const apiKey = apiKeyOf(flags);
  const clusterId = clusterIdOf(flags);
  return addressesOf(flags).map((url) => ({ url, apiKey, clusterId, send }));
}

function clusterIdOf(flags: ServiceFlags): string | undefined {
  const setting = flags.clusterId === undefined ? 'HOLDFAST_CLUSTER_ID' : '--cluster-id';
  const id = flags.clusterId ?? variable('HOLDFAST_CLUSTER_ID');
  if (id === undefined || isClusterId(id)) return id;
  throw new ConfigError(
    `${setting} must be the 16 hex digits that holdfast shards status --json shows as cluster`,
  );
}

function addressesOf(flags: ServiceFlags): string[] {
  const setting = flags.url === undefined ? 'HOLDFAST_URL' : '--url';
  const text = flags.url?.trim() ?? variable('HOLDFAST_URL') ?? URL_DEFAULT;
  if (text.split(',').some((one) => hasCredentials(one.trim()))) {
    throw new ConfigError(`${setting} contains a user name or password; put the API key in HOLDFAST_API_KEY`);
  }
  try {
    checkAddresses(text);
    return urlsOf(text);
  } catch {
    const shown = text.includes('hf_') ? 'an API key' : quoted(text.replace(/\?.*/s, '?...'));
    throw new ConfigError(
      `${setting} is ${shown}; allowed: an address such as ${URL_DEFAULT}, or several separated by commas`,
    );
  }
}

function hasCredentials(address: string): boolean {
  // A password may contain characters that make the URL invalid.
  if (!URL.canParse(address) || !address.includes('://')) return address.includes('@');
  const { username, password } = new URL(address);
  return username + password !== '';
}

function keySettingOf(flags: ServiceFlags): string {
  return flags.apiKey === undefined ? 'HOLDFAST_API_KEY' : '--api-key';
}

function apiKeyOf(flags: ServiceFlags): string | undefined {
  // A key that was read from a file often ends with a line break.
  const key = (flags.apiKey ?? process.env['HOLDFAST_API_KEY'])?.trim() || undefined;
  const wrongAt = key?.search(/[^ -~]/) ?? -1;
  if (wrongAt < 0) return key;
  throw new ConfigError(
    `${keySettingOf(flags)} is not an API key: character ${wrongAt + 1} is not printable ASCII`,
  );
}

export function modeOf({
  shared,
  limit,
  permits,
}: {
  shared?: boolean;
  limit?: number;
  permits?: number;
}): LockMode {
  if (permits !== undefined && limit === undefined)
    throw new CommandError(Exit.usage, '--permits needs --limit');
  if (permits !== undefined && permits > limit!)
    throw new CommandError(Exit.usage, `--permits must be at most --limit (${limit}), not ${permits}`);
  if (limit !== undefined) return 'semaphore';
  return shared ? 'shared' : 'exclusive';
}

/**
 * The user's label, or that of the `run` around this command, which is empty after `--owner ''`. The clients ignore
 * the label of `run`, because its descendants may be many processes, and may outlive it.
 */
export function inheritedOwner(): string | undefined {
  return process.env['HOLDFAST_OWNER'] || process.env['HOLDFAST_RUN_OWNER'];
}

/** The default owner of `acquire`. It has no pid, because the command exits at once. */
export function defaultOwner(): string {
  try {
    return `${userInfo().username}@${hostname()}`;
  } catch {
    // A container may run under a uid that has no user name.
    return hostname();
  }
}

const EXITS: Readonly<Record<string, number>> = {
  bad_request: Exit.usage,
  too_large: Exit.usage,
  session_bound: Exit.usage,
  idempotency_mismatch: Exit.usage,
  lock_held: Exit.notAcquired,
  wait_timeout: Exit.notAcquired,
  cancelled_by_admin: Exit.notAcquired,
  mode_conflict: Exit.notAcquired,
  queue_full: Exit.notAcquired,
  quota_exceeded: Exit.notAcquired,
  rate_limited: Exit.notAcquired,
  not_held: Exit.lost,
  session_ended: Exit.lost,
  lock_lost: Exit.lost,
  unauthenticated: Exit.forbidden,
  forbidden: Exit.forbidden,
  internal: Exit.software,
  unsupported_runtime: Exit.software,
  shards_refused: Exit.usage,
  shards_changed: Exit.notAcquired,
};

export function exitCodeFor(code: string): number {
  return EXITS[code] ?? Exit.unavailable;
}

/**
 * Turns an error of the client into a one-line message with an exit code. Other errors are returned
 * unchanged.
 */
export function explained(error: unknown, notAcquired: number = Exit.notAcquired): unknown {
  if (!(error instanceof HoldfastError)) return error;
  const exitCode = exitCodeFor(error.code);
  return new CommandError(exitCode === Exit.notAcquired ? notAcquired : exitCode, messageOf(error), {
    cause: error,
  });
}

export function withCause({ message, cause }: HoldfastError): string {
  if (!(cause instanceof Error) || message.includes(cause.message)) return message;
  return `${message} (${causeText(cause)})`;
}

export function causeText({ message, code = '' }: NodeJS.ErrnoException): string {
  if (!/SELF_SIGNED|^UNABLE_TO_/.test(code)) return message || code;
  // Node's own advice, after the semicolon, is for those who start Node themselves.
  return `${message.split(';')[0]}; name its authority in HOLDFAST_CA`;
}

function messageOf(error: HoldfastError): string {
  if (!(error instanceof LockHeldError)) {
    if (error.code === 'not_held')
      return 'this lock token does not hold the lock; it may have expired or been released';
    return printable(withCause(error));
  }
  const { lock, holder, queueLength, delayEndsInMs } = error;
  const delay = `delayed for another ${showDuration(delayEndsInMs)} after its last holder`;
  const who = holder?.owner ? ` by ${quoted(holder.owner)}` : '';
  const left = holder === undefined ? '' : ` for ${showDuration(holder.expiresInMs)} more unless renewed`;
  const others = queueLength > 0 ? `; ${queueLength} waiting` : '';
  if (holder === undefined && delayEndsInMs > 0) return `${quoted(lock)} is ${delay}${others}`;
  return `${quoted(lock)} is held${who}${left}${delayEndsInMs > 0 ? `, and ${delay}` : ''}${others}`;
}
