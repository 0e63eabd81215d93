/** The connection to Redis: a single server, a Redis cluster, or a master found through sentinels. */
import { createRequire } from 'node:module';
import type * as Library from 'ioredis';
import type { Cluster, Redis } from 'ioredis';
import type { RedisAddress } from '../../platform/config/urls/redis-url.ts';
import { LIMITS } from '../../platform/limits.ts';
import { entryOf, NEVER_MS, READ_SCRIPT, writeScript } from './entries.ts';
import { tlsSettings } from './redis-tls.ts';

/**
 * All calls reject when Redis is unreachable; none waits for a connection. Keys are strings, because ioredis
 * serializes a command faster if it contains no Buffers.
 */
export interface RedisLink {
  /** Entries can only be read and written together if their keys have the same tag. */
  readonly isCluster: boolean;
  /** Resolves to the entry of each key. */
  read(keys: readonly string[]): Promise<readonly (Buffer | null)[]>;
  /** Resolves to Redis's time in ms, followed by the entry of each key. Costs 50% more than `read`. */
  readWithTime(keys: readonly string[]): Promise<readonly [number, ...(Buffer | null)[]]>;
  write(keys: readonly string[], entries: readonly Buffer[]): Promise<unknown>;
  /** Makes every kind of call with this key, and fails if one of them does. Waits for the first attempt to connect. */
  probe(key: string): Promise<unknown>;
  /** Returns a short reason for a failed call. It never contains a password. */
  reasonOf(error: Error): string;
  close(): void;
}

interface Scripts {
  readEntriesBuffer(count: number, keys: readonly string[]): Promise<readonly [number, ...(Buffer | null)[]]>;
  writeEntries(count: number, keys: readonly string[], entries: readonly Buffer[]): Promise<unknown>;
}

const require = createRequire(import.meta.url);

/** A connection that stays silent for this long after a call is replaced. */
const SILENCE_MS = 2_000;
/**
 * Longer than LIMITS.cacheClockMs, so that one server's time is never used with the next server's entries.
 */
const RECONNECT_MS = 250;

const PROBE_ENTRY = entryOf(0, NEVER_MS, new Uint8Array(0), 0, 0);

/** Failures that last until an operator changes something, and what to change. */
const REMEDIES: readonly (readonly [RegExp, string])[] = [
  [
    /NOPERM|can't (run this command|access at least one)|unknown (Redis )?command|ACL failure/i,
    'the user must be allowed to run scripts (EVAL, EVALSHA) and GETRANGE, MGET, SET, DEL and TIME on the keys holdfast1:*',
  ],
  [/WRONGPASS|NOAUTH/, 'correct the user and the password in the URL'],
  [
    /certificate/i,
    'the certificate must name a host of the URL, and Node must trust its CA (NODE_EXTRA_CA_CERTS)',
  ],
];

/** Returns what an operator must do about a failure, or undefined if the failure may be transient. */
export function remedyFor(reason: string): string | undefined {
  return REMEDIES.find(([pattern]) => pattern.test(reason))?.[1];
}

export function connectRedis(address: RedisAddress, lifetimeMs: number = LIMITS.cachedAgeMsMax): RedisLink {
  let connectionError = '';
  /**
   * The last error of an individual connection. With a cluster or sentinels, the client's own error only says
   * that no server was reached.
   */
  let nodeError = '';
  const keepNodeError = (error: Error): void => void (nodeError = messageOf(error));
  const client = open(address, keepNodeError);
  client.on('error', (error: Error) => (connectionError = messageOf(error)));
  client.on('+node', (node: Redis) => {
    node.on('error', keepNodeError);
    node.on('ready', () => (nodeError = ''));
  });
  client.on('node error', (error: Error) => {
    if (isReply(error)) nodeError = error.message;
  });
  client.on('ready', () => (connectionError = nodeError = ''));
  const firstAttempt = new Promise((resolve) => {
    for (const event of ['ready', 'error', 'close', 'end']) client.once(event, resolve);
  });
  client.defineCommand('readEntries', { lua: READ_SCRIPT, readOnly: true });
  client.defineCommand('writeEntries', { lua: writeScript(lifetimeMs) });
  const scripts = client as unknown as Scripts;
  return {
    isCluster: address.kind === 'cluster',
    read: (keys) => client.mgetBuffer([...keys]),
    readWithTime: (keys) => scripts.readEntriesBuffer(keys.length, keys),
    write: (keys, entries) => scripts.writeEntries(keys.length, keys, entries),
    probe: async (key) => {
      await firstAttempt;
      // The script writes only over an older entry, and the empty string is the oldest.
      await client.set(key, '', 'PX', lifetimeMs);
      await client.mgetBuffer([key]);
      // On each connection a script runs with EVAL first, and with EVALSHA from then on.
      await scripts.readEntriesBuffer(1, [key]);
      await scripts.readEntriesBuffer(1, [key]);
      return scripts.writeEntries(1, [key], [PROBE_ENTRY]);
    },
    reasonOf: (error) => (isReply(error) ? error.message : nodeError || connectionError || error.message),
    close: () => client.disconnect(),
  };
}

/** Whether Redis itself rejected the command. */
function isReply(error: Error): boolean {
  return error.name === 'ReplyError';
}

/** The error for a host name with several addresses has no message of its own. */
function messageOf(error: Error): string {
  if (!(error instanceof AggregateError)) return error.message;
  return (error.errors as Error[]).map(({ message }) => message).join(', ');
}

function open(address: RedisAddress, onTlsError: (error: Error) => void): Redis | Cluster {
  const { kind, hosts, tls, username, password, database, master } = address;
  // Loaded lazily, so that a process without a cache starts faster.
  const library = require('ioredis') as typeof Library;
  const [{ host, port }] = hosts;
  const options = {
    ...(username !== '' && { username }),
    ...(password !== '' && { password }),
    ...(tls && tlsSettings(library, address, onTlsError)),
    // The ready check needs INFO, and ioredis prints to the console if the user may not run that command. The
    // check adds something to our probe only with sentinels: whether the server is still the master.
    enableReadyCheck: kind === 'sentinel',
    protocol: 2 as const,
    disableClientInfo: true,
    connectTimeout: SILENCE_MS,
    socketTimeout: SILENCE_MS,
    commandTimeout: SILENCE_MS,
    maxRetriesPerRequest: 0,
    autoResendUnfulfilledCommands: false,
  };
  if (kind === 'cluster') {
    return new library.Cluster([...hosts], {
      redisOptions: options,
      enableOfflineQueue: false,
      clusterRetryStrategy: () => RECONNECT_MS,
      slotsRefreshInterval: SILENCE_MS,
      maxRedirections: 3,
    });
  }
  const single = {
    ...options,
    db: database,
    enableOfflineQueue: false,
    maintNotifications: 'disabled' as const,
    retryStrategy: () => RECONNECT_MS,
    // The server has become a replica: the name or the sentinels may lead to the new master.
    reconnectOnError: (error: Error) => error.message.includes('READONLY'),
  };
  if (kind === 'server') return new library.Redis({ ...single, host, port });
  return new library.Redis({
    ...single,
    sentinels: [...hosts],
    name: master,
    sentinelRetryStrategy: () => RECONNECT_MS,
    failoverDetector: true,
    sentinelCommandTimeout: SILENCE_MS,
  });
}
