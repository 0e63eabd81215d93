/**
 * The settings of `holdfast serve`. One table defines the name, allowed values,
 * default and help of each setting. A setting can come from these sources, the
 * first one wins:
 *
 *   flag `--request-timeout-ms` > environment `HOLDFAST_REQUEST_TIMEOUT_MS`
 *     > `request-timeout-ms:` in the file of `--config`/`HOLDFAST_CONFIG` > default
 *
 * A relative path in the file is relative to the file; elsewhere to the working
 * directory. An empty environment variable counts as not set.
 */
import { dirname, resolve } from 'node:path';
import * as z from 'zod';
import { parseDuration } from '../duration.ts';
import { LIMITS } from '../limits.ts';
import {
  isHost,
  isLoopback,
  isLoopbackAddress,
  isWildcard,
  parseAddress,
  withoutBrackets,
} from './urls/address.ts';
import { rateOf, requests, type DefaultRates } from './access/allowances.ts';
import type { TlsFiles } from './certificate.ts';
import { ConfigError, shown, shownContent, shownSetting } from './error.ts';
import { LOG_LEVELS, type LogLevel } from './log-level.ts';
import { absolutePath } from './path.ts';
import { parseRedisUrl, REDIS_URLS, type RedisAddress } from './urls/redis-url.ts';
import {
  BROKERS,
  COMPRESSIONS,
  DEFAULT_COMPRESSION,
  type KafkaCompression,
  type KafkaSettings,
  parseBrokers,
  readRenewableKafka,
} from './kafka.ts';
import { integer, oneOf, share } from './schema.ts';
import { readSecret } from './secret.ts';
import { COLLECTOR, findTraces, type FoundTraces, parseCollector } from './traces.ts';
import { readYaml } from './yaml.ts';

export interface Settings extends FoundTraces {
  /** 0 picks any free port. */
  readonly port: number;
  readonly host: string;
  /** The HTTP and WebSocket server. auto: uWebSockets.js where it loads, otherwise Node's own. */
  readonly front: 'auto' | 'uws' | 'node';
  /** Absolute path of the shards file. Without one, embedded shards under `data` are used. */
  readonly shards: string | undefined;
  /** A gateway owns no slots, and forwards every op to an owner. */
  readonly role: 'owner' | 'gateway';
  /** Fewer running owners in the whole cluster are a problem. */
  readonly expectOwners: number;
  /** Whether the process keeps copies of the slots that it would take over from another process. */
  readonly standby: 'on' | 'off';
  /** Replaces the container's or the machine's limit. */
  readonly memoryLimitBytes?: number | undefined;
  /** Whether the process asks clients to move while it has more than its share of them. */
  readonly balanceConnections: 'on' | 'off';
  readonly directRouting: boolean;
  /** Whether this process keeps the upgrade from becoming final. */
  readonly allowRollback: boolean;
  /** The id of the cluster that the shards must have. With it, the process never creates a cluster. */
  readonly clusterId: string | undefined;
  /** Whether the process waits for empty shards to get a cluster, instead of creating one. */
  readonly joinOnly: boolean;
  /** Where this process runs, if the shards file has places. */
  readonly region: string | undefined;
  /** Absolute path. */
  readonly data: string;
  /** Absolute path of the keys file. Without one, every client has all rights. */
  readonly keys: string | undefined;
  /** Number of worker threads. A gateway has none. */
  readonly workers: number;
  /** Normalised origins whose web pages may call the API. */
  readonly allowOrigin: readonly string[];
  /** Additional names accepted in the Host header when there is no keys file. */
  readonly allowHost: readonly string[];
  readonly log: 'pretty' | 'json' | 'ecs';
  readonly logLevel: LogLevel;
  readonly requestTimeoutMs: number;
  /** How long this process may pause before the others take over its slots. */
  readonly failureTimeoutMs: number;
  /** The longest time from a stop signal to the exit. */
  readonly stopTimeoutMs: number;
  /** HOST:PORT at which other processes reach this one. Defaults to the listening address. */
  readonly advertise: string | undefined;
  /** The secret shared by the processes of a cluster. Without one, they link only over loopback. */
  readonly clusterKey: Uint8Array | undefined;
  readonly clusterKeyFile?: string | undefined;
  /** TLS is off if this is undefined. */
  readonly tls: TlsFiles | undefined;
  /** The Redis for cached reads. Without one, they are served as strong reads. */
  readonly redis: RedisAddress | undefined;
  /** The fraction of cached reads that are compared with the owner's response, 0–1. */
  readonly cacheCheck: number;
  readonly rates: DefaultRates;
  /** Absolute path of the audit log's folder, if there is an audit log. */
  readonly audit: string | undefined;
  readonly auditDays: number;
  readonly auditMib: number;
  /** Whether the audit trail records all renewals, or only renewals that change something. */
  readonly auditRenewals: boolean;
  /** The Kafka cluster that the audit trail is published to, if any. */
  readonly kafka: KafkaSettings | undefined;
}

/** A setting, as the help shows it. */
export interface SettingRow {
  readonly name: string;
  /** The placeholder after the flag: `<port>`. */
  readonly value: string;
  readonly help: string;
  /** The default, as shown in the help. */
  readonly fallback: string;
  /** May be given more than once. */
  readonly repeatable: boolean;
}

/** Flags as parsed, by setting name (`config` too); repeated ones as an array. */
export type Flags = Readonly<Record<string, string | readonly string[] | undefined>>;

type Environment = Readonly<Record<string, string | undefined>>;

interface Setting extends SettingRow {
  /** Checks a value from any source. Its message says what is allowed. */
  readonly schema: z.ZodType;
  /** The value is a path, which is made absolute. */
  readonly isPath: boolean;
}

/** A second worker halves each commit, and with it the rate, unless the first one is saturated. */
const WORKERS = 1;
const ORIGINS_MAX = 64;

const ORIGINS = `at most ${ORIGINS_MAX} origins such as https://app.example, separated by commas`;
const HOSTS = 'a loopback address (127.0.0.0/8, ::1, localhost), or with keys any address or host name';

/** Rejects control characters, because the value appears in log lines. */
function text(allowed: string): z.ZodString {
  return z.string(allowed).regex(/^[^\p{Cc}]{1,1024}$/u, allowed);
}

const origins = z.preprocess(
  (value) => (typeof value === 'string' ? value.split(',').map((one) => one.trim()) : value),
  z
    .array(
      z
        .string(ORIGINS)
        .refine(isOrigin, ORIGINS)
        .transform((one) => new URL(one).origin),
      ORIGINS,
    )
    .max(ORIGINS_MAX, ORIGINS),
);

const HOST_NAMES = `at most ${ORIGINS_MAX} host names such as locks.example, without ports, separated by commas`;

const hostNames = z.preprocess(
  (value) => [value].flat().flatMap((one) => (typeof one === 'string' ? one.trim().split(/\s*,\s*/) : one)),
  z.array(z.string(HOST_NAMES).refine(isHost, HOST_NAMES), HOST_NAMES).max(ORIGINS_MAX, HOST_NAMES),
);

/** A flag without a value arrives as true. */
function asOnOrOff(value: unknown): unknown {
  if (/^(true|1)$/.test(String(value))) return 'on';
  return /^(false|0)$/.test(String(value)) ? 'off' : value;
}

function isOrigin(value: string): boolean {
  if (!URL.canParse(value) || /[\p{Cc}\s?#@]/u.test(value)) return false;
  const { protocol, pathname, host } = new URL(value);
  return (protocol === 'http:' || protocol === 'https:') && pathname === '/' && host !== '';
}

/** @param parse returns undefined for an invalid value */
function parsed<Value>(allowed: string, parse: (value: string) => Value | undefined) {
  return text(allowed).transform((value, context) => {
    const result = parse(value);
    if (result === undefined) context.addIssue({ code: 'custom', message: allowed });
    return result;
  });
}

/** A bare number is seconds, as in commands. It may also be ms, as in other settings, if the range is unambiguous. */
function duration(minMs: number, maxMs: number, example: string): z.ZodType {
  const suffixes = maxMs < 1_000 * minMs ? ['', 'ms'] : [''];
  const parse = (value: string): number | undefined =>
    suffixes.map((suffix) => parseDuration(value + suffix)).find((ms = 0) => ms >= minMs && ms <= maxMs);
  return z.preprocess(
    (value) => (typeof value === 'number' ? String(value) : value),
    parsed(`a duration from ${minMs}ms to ${maxMs / 1_000}s, such as ${example}`, parse),
  );
}

const MEMORY_BYTES_MIN = 64 * 2 ** 20;
const MEMORY_BYTES_MAX = 2 ** 42;

/** Units are binary, as in Docker and systemd. A bare number is bytes or MiB, whichever is in the range. */
function parseMemory(value: string): number | undefined {
  const [, amount, unit] = /^(\d+(?:\.\d+)?) ?(?:([kmgt])i?)?b?$/.exec(value.toLowerCase()) ?? [];
  const powers = /^\d+$/.test(value) ? [0, 2] : [' kmgt'.indexOf(unit ?? ' ')];
  return powers
    .map((power) => Math.floor(Number(amount) * 1_024 ** power))
    .find((bytes) => bytes >= MEMORY_BYTES_MIN && bytes <= MEMORY_BYTES_MAX);
}

const memorySize = z.preprocess(
  (value) => (typeof value === 'number' ? String(value) : value),
  parsed('a size from 64MiB to 4TiB, such as 512MiB or 2GiB', parseMemory),
);

const REGION_NAME = 'a name of 1–32 characters a–z, 0–9 and -';
const CLUSTER_ID = 'the 16 hex digits that holdfast shards status --json shows as cluster, quoted in YAML';
const ADVERTISE = 'HOST:PORT with a port 1–65535, an IPv6 address in brackets';
const ADVERTISE_NEEDED =
  'HOST:PORT at which other processes reach this one, required when host is a wildcard address';
const ADVERTISE_LOOPBACK =
  'a loopback address (127.0.0.0/8, ::1, localhost) and a port, or any address if cluster-key is set';

function setting(
  name: string,
  value: string,
  schema: z.ZodType,
  help: string,
  fallback: string,
  more: { isPath?: boolean; repeatable?: boolean } = {},
): Setting {
  return {
    name,
    value,
    schema,
    help,
    fallback,
    isPath: more.isPath ?? false,
    repeatable: more.repeatable ?? false,
  };
}

const AUDIT_DAYS = 30;
const AUDIT_DAYS_MAX = 3_650;
const AUDIT_MIB = 1_024;
const AUDIT_MIB_MAX = 1_048_576;
const PORT = 7_420;
const HOST = '127.0.0.1';
const DATA = './data';
/** A shorter key could be found by brute force after seeing one handshake. */
export const CLUSTER_KEY_BYTES = { min: 16, max: 1024 } as const;

const TABLE: readonly Setting[] = [
  setting('port', '<port>', integer(0, 65_535), 'port to listen on; 0 picks a free port', String(PORT)),
  setting(
    'host',
    '<address>',
    text(HOSTS).refine(isHost, HOSTS),
    'address to listen on; must be a loopback address unless --keys is set',
    HOST,
  ),
  setting(
    'front',
    '<kind>',
    oneOf(['auto', 'uws', 'node'], 'auto, uws or node'),
    'HTTP and WebSocket server: uws (uWebSockets.js, faster), node (runs everywhere), or auto (uws if available)',
    'auto',
  ),
  setting(
    'shards',
    '<file>',
    text('the path of a shards file'),
    'shards file (YAML) that lists where locks are stored',
    'embedded shards under data',
    { isPath: true },
  ),
  setting(
    'role',
    '<role>',
    oneOf(['owner', 'gateway'], 'owner or gateway'),
    'owner (serves clients and holds locks) or gateway (serves clients and forwards to owners; needs etcd shards)',
    'owner',
  ),
  setting(
    'expect-owners',
    '<count>',
    integer(0, LIMITS.ownersMax),
    'least number of owners that the cluster should have; holdfast status reports fewer',
    '0',
  ),
  setting(
    'standby',
    '<on|off>',
    oneOf(['on', 'off'], 'on or off'),
    "keep a copy of another process's locks for a fast failover; off saves that memory",
    'on',
  ),
  setting(
    'memory-limit',
    '<size>',
    memorySize,
    'memory that this process may use, such as 2GiB; new locks are rejected before it runs out',
    "the container's or the machine's",
  ),
  setting(
    'balance-connections',
    '<on|off>',
    oneOf(['on', 'off'], 'on or off'),
    'move clients to processes of the same region that have fewer',
    'on',
  ),
  setting(
    'direct-routing',
    '[on|off]',
    z.preprocess(asOnOrOff, oneOf(['on', 'off'], 'on or off')),
    "give clients the cluster's hash key, so that they can send requests to the owners",
    'off',
  ),
  setting(
    'allow-rollback',
    '[on|off]',
    z.preprocess(asOnOrOff, oneOf(['on', 'off'], 'on or off')),
    'keep the upgrade from becoming final, so that the previous release can still start',
    'off',
  ),
  setting(
    'region',
    '<name>',
    text(REGION_NAME).regex(/^[a-z0-9-]{1,32}$/, REGION_NAME),
    'region of this process, for a shards file with places',
    'none',
  ),
  setting('data', '<folder>', text('the path of a folder'), 'folder of the embedded shards', DATA, {
    isPath: true,
  }),
  setting(
    'workers',
    '<count>',
    integer(1, LIMITS.workersMax),
    'worker threads that process locks; a second is slower, unless the first keeps a core busy',
    String(WORKERS),
  ),
  setting(
    'keys',
    '<file>',
    text('the path of a keys file'),
    'keys file (YAML) with the rights of each API key; reloaded when it changes',
    'none: every client has all rights',
    { isPath: true },
  ),
  setting('allow-origin', '<origin>', origins, 'origin whose web pages may call the API', 'none', {
    repeatable: true,
  }),
  setting(
    'allow-host',
    '<name>',
    hostNames,
    'additional name to accept in the Host header when --keys is not set',
    'IP addresses and localhost',
    { repeatable: true },
  ),
  setting(
    'log',
    '<form>',
    oneOf(['pretty', 'json', 'ecs'], 'pretty, json or ecs'),
    'log format: pretty, json or ecs (Elastic Common Schema)',
    'pretty',
  ),
  setting(
    'log-level',
    '<level>',
    oneOf(LOG_LEVELS, 'debug, info, warn, error or fatal'),
    'lowest level to log: debug, info, warn, error or fatal',
    'info',
  ),
  setting(
    'request-timeout-ms',
    '<ms>',
    integer(LIMITS.requestTimeoutMsMin, LIMITS.requestTimeoutMsMax),
    'request timeout',
    String(LIMITS.requestTimeoutMsDefault),
  ),
  setting(
    'failure-timeout',
    '<duration>',
    duration(LIMITS.failureTimeoutMsMin, LIMITS.failureTimeoutMsMax, '5s'),
    'how long this process may pause before the others take over its locks, such as 5s',
    `${LIMITS.failureTimeoutMsDefault / 1_000}s`,
  ),
  setting(
    'stop-timeout',
    '<duration>',
    duration(LIMITS.stopTimeoutMsMin, LIMITS.stopTimeoutMsMax, '10m'),
    'longest time for a stop, including the handover of locks; the supervisor must wait longer',
    `${LIMITS.stopTimeoutMsDefault / 1_000}s`,
  ),
  setting(
    'advertise',
    '<host:port>',
    text(ADVERTISE).refine((value) => parseAddress(value) !== undefined, ADVERTISE),
    'address at which other processes reach this one',
    'the listening address',
  ),
  setting(
    'cluster-id',
    '<id>',
    text(CLUSTER_ID).regex(/^[0-9a-f]{16}$/, CLUSTER_ID),
    'id of the cluster that the shards must have; empty shards then stop the start',
    'the cluster that the data folder has recorded',
  ),
  setting(
    'join-only',
    '[on|off]',
    z.preprocess(asOnOrOff, oneOf(['on', 'off'], 'on or off')),
    'never create a cluster; on empty etcd shards, wait for holdfast shards init',
    'off',
  ),
  setting(
    'cluster-key',
    '<file>',
    text('the path of a file with a secret'),
    'file with the secret shared by the processes of a cluster',
    'none: only processes on loopback addresses that can read the shards',
    { isPath: true },
  ),
  setting(
    'tls-cert',
    '<file>',
    text('the path of a certificate in PEM'),
    'certificate for TLS (PEM), with its chain; reloaded when it changes',
    'none: no TLS',
    { isPath: true },
  ),
  setting(
    'tls-key',
    '<file>',
    text('the path of a private key in PEM'),
    'private key of the certificate (PEM, without a passphrase); reloaded when it changes',
    'none',
    { isPath: true },
  ),
  setting(
    'redis',
    '<url>',
    parsed(REDIS_URLS, parseRedisUrl),
    'Redis server for cached reads; with a password, use HOLDFAST_REDIS',
    'none',
  ),
  setting(
    'cache-check',
    '<share>',
    share('a number from 0 to 1, such as 0.001'),
    'fraction of cached reads to verify against the owner of the lock, 0–1',
    '0',
  ),
  setting(
    'rate-limit',
    '<requests>',
    requests,
    'requests per second per principal; the keys file can override it',
    'unlimited',
  ),
  setting('rate-burst', '<requests>', requests, 'burst size for --rate-limit', 'the requests of one second'),
  setting(
    'address-rate-limit',
    '<requests>',
    requests,
    'requests per second per IP address, for callers without a valid key',
    'unlimited',
  ),
  setting(
    'address-rate-burst',
    '<requests>',
    requests,
    'burst size for --address-rate-limit',
    'the requests of one second',
  ),
  setting(
    'audit',
    '<folder>',
    text('the path of a folder'),
    'folder for the audit log, which records who held each lock and when',
    'none: nothing is recorded',
    { isPath: true },
  ),
  setting(
    'audit-days',
    '<days>',
    integer(1, AUDIT_DAYS_MAX),
    'retention of the audit log in days',
    String(AUDIT_DAYS),
  ),
  setting(
    'audit-mib',
    '<MiB>',
    integer(1, AUDIT_MIB_MAX),
    'maximum size of the audit log',
    String(AUDIT_MIB),
  ),
  setting(
    'audit-renewals',
    '<which>',
    oneOf(['changes', 'all'], 'changes or all'),
    'renewals to audit: changes (only if TTL or metadata change) or all',
    'changes',
  ),
  setting(
    'kafka',
    '<brokers>',
    parsed(BROKERS, parseBrokers),
    'Kafka brokers to publish the audit trail to, such as kafka-1:9092',
    'none',
  ),
  setting(
    'kafka-ca',
    '<file>',
    text('the path of a file with certificates in PEM'),
    'CA certificates for verifying the Kafka brokers (PEM); turns TLS on',
    'none: no TLS',
    { isPath: true },
  ),
  setting(
    'kafka-login',
    '<file>',
    text('the path of a file with mechanism, username and password'),
    'login for Kafka (YAML: mechanism, and a password or the source of a token)',
    'none',
    { isPath: true },
  ),
  setting(
    'kafka-cert',
    '<file>',
    text('the path of a file with a certificate in PEM'),
    'client certificate for Kafka (PEM); turns TLS on',
    'none',
    { isPath: true },
  ),
  setting(
    'kafka-key',
    '<file>',
    text('the path of a file with a key in PEM'),
    'private key of the client certificate for Kafka (PEM)',
    'none',
    { isPath: true },
  ),
  setting(
    'kafka-compression',
    '<codec>',
    oneOf(COMPRESSIONS, `one of ${COMPRESSIONS.join(', ')}`),
    `compression of Kafka messages: ${COMPRESSIONS.join(', ')}`,
    DEFAULT_COMPRESSION,
  ),
  setting(
    'traces',
    '<url>',
    parsed(COLLECTOR, (value) => parseCollector(value)),
    'OpenTelemetry collector to send request traces to, such as http://127.0.0.1:4318',
    'OTEL_EXPORTER_OTLP_ENDPOINT, or no traces',
  ),
  setting(
    'traces-share',
    '<share>',
    share('a number from 0 to 1, such as 0.01'),
    'fraction of requests to trace when the client sends no trace context, 0–1',
    'OTEL_TRACES_SAMPLER_ARG, or 1',
  ),
];

/** The command line has a flag `--<name> <value>` for each, and `--config <file>`. */
export const SETTINGS: readonly SettingRow[] = TABLE;

/** Returns the environment variable for a setting, or for `config`. */
export function environmentName(name: string): string {
  return `HOLDFAST_${name.toUpperCase().replaceAll('-', '_')}`;
}

const NAMES = TABLE.map(({ name }) => name).join(', ');

/**
 * Collects the settings from all sources and checks them.
 *
 * @param only the names of the settings to read; the others get their defaults
 * @throws ConfigError: one line with the wrong setting, where it came from, its value, and what is allowed
 */
export function readSettings(
  flags: Flags,
  environment: Environment = process.env,
  only?: readonly string[],
): Settings {
  const file = readFile(flags, environment);
  const values = new Map<string, unknown>();
  const sources = new Map<string, string>();
  for (const row of TABLE) {
    const given = find(row.name, flags, environment, file);
    if (given === undefined || only?.includes(row.name) === false) continue;
    sources.set(row.name, given.source);
    const parsed = row.schema.safeParse(given.value);
    if (!parsed.success) {
      throw new ConfigError(
        `${given.source} is ${shownSetting(given.source, given.value)}; allowed: ${parsed.error.issues[0]!.message}`,
      );
    }
    const { folder, source } = given;
    values.set(row.name, row.isPath ? absolutePath(parsed.data as string, folder, source) : parsed.data);
  }
  const value = <T>(name: string, fallback: T): T => (values.get(name) as T | undefined) ?? fallback;
  checkTogether(values, sources);
  const keyFile = value<string | undefined>('cluster-key', undefined);
  return {
    port: value('port', PORT),
    host: withoutBrackets(value('host', HOST)),
    front: value<Settings['front']>('front', 'auto'),
    shards: value<string | undefined>('shards', undefined),
    role: value<Settings['role']>('role', 'owner'),
    expectOwners: value('expect-owners', 0),
    standby: value<Settings['standby']>('standby', 'on'),
    memoryLimitBytes: value<number | undefined>('memory-limit', undefined),
    balanceConnections: value<Settings['balanceConnections']>('balance-connections', 'on'),
    directRouting: value<string>('direct-routing', 'off') === 'on',
    allowRollback: value<string>('allow-rollback', 'off') === 'on',
    clusterId: value<string | undefined>('cluster-id', undefined),
    joinOnly: value<string>('join-only', 'off') === 'on',
    region: value<string | undefined>('region', undefined),
    data: value('data', resolve(DATA)),
    keys: value<string | undefined>('keys', undefined),
    workers: values.get('role') === 'gateway' ? 0 : value('workers', WORKERS),
    allowOrigin: value<readonly string[]>('allow-origin', []),
    allowHost: value<readonly string[]>('allow-host', []),
    log: value<Settings['log']>('log', 'pretty'),
    logLevel: value<LogLevel>('log-level', 'info'),
    requestTimeoutMs: value<number>('request-timeout-ms', LIMITS.requestTimeoutMsDefault),
    failureTimeoutMs: value<number>('failure-timeout', LIMITS.failureTimeoutMsDefault),
    stopTimeoutMs: value<number>('stop-timeout', LIMITS.stopTimeoutMsDefault),
    advertise: value<string | undefined>('advertise', undefined),
    clusterKey:
      keyFile === undefined ? undefined : readSecret(keyFile, sources.get('cluster-key')!, CLUSTER_KEY_BYTES),
    clusterKeyFile: keyFile,
    tls: values.has('tls-cert')
      ? { cert: values.get('tls-cert') as string, key: values.get('tls-key') as string }
      : undefined,
    redis: value<RedisAddress | undefined>('redis', undefined),
    cacheCheck: value('cache-check', 0),
    rates: {
      principal: rateOf(value('rate-limit', undefined), value('rate-burst', undefined)),
      address: rateOf(value('address-rate-limit', undefined), value('address-rate-burst', undefined)),
    },
    audit: value<string | undefined>('audit', undefined),
    auditDays: value<number>('audit-days', AUDIT_DAYS),
    auditMib: value<number>('audit-mib', AUDIT_MIB),
    auditRenewals: value<string>('audit-renewals', 'changes') === 'all',
    kafka: kafkaFrom(values),
    ...findTraces(environment, value('traces', undefined), value('traces-share', undefined)),
  };
}

/**
 * Checks combinations of settings. Without keys or a cluster key only loopback addresses are trusted, a
 * certificate needs its private key, and a burst needs a rate.
 */
function checkTogether(values: ReadonlyMap<string, unknown>, sources: ReadonlyMap<string, string>): void {
  const reject = (name: string, allowed: string): never => {
    throw new ConfigError(`${sources.get(name) ?? name} is ${shown(values.get(name))}; allowed: ${allowed}`);
  };
  const host = values.get('host') as string | undefined;
  const advertise = values.get('advertise') as string | undefined;
  if (host !== undefined && !values.has('keys') && !isLoopback(host)) reject('host', HOSTS);
  if (values.has('cluster-key')) {
    if (values.get('role') !== 'gateway' && advertise === undefined && host !== undefined && isWildcard(host))
      reject('advertise', ADVERTISE_NEEDED);
  } else if (advertise !== undefined && !isLoopbackAddress(advertise))
    reject('advertise', ADVERTISE_LOOPBACK);
  for (const limit of ['rate-limit', 'address-rate-limit']) {
    const burst = limit.replace('limit', 'burst');
    if (values.has(burst) && !values.has(limit)) reject(limit, `requests per second, required with ${burst}`);
  }
  if ([...values.keys()].some((name) => name.startsWith('kafka-')) && !values.has('kafka'))
    reject('kafka', BROKERS);
  if (sources.get('redis') === '--redis' && (values.get('redis') as RedisAddress).password !== '')
    throw new ConfigError(
      '--redis has a password, which other users can see in a flag. Set HOLDFAST_REDIS instead',
    );
  if (values.has('tls-cert') && !values.has('tls-key')) reject('tls-key', 'the key file of tls-cert');
  if (values.has('tls-key') && !values.has('tls-cert')) reject('tls-cert', 'the certificate file of tls-key');
}

function kafkaFrom(values: ReadonlyMap<string, unknown>): KafkaSettings | undefined {
  const brokers = values.get('kafka') as readonly string[] | undefined;
  if (brokers === undefined) return undefined;
  const file = (name: string): string | undefined => values.get(name) as string | undefined;
  return readRenewableKafka(brokers, file('kafka-ca'), file('kafka-login'), {
    certPath: file('kafka-cert'),
    keyPath: file('kafka-key'),
    compression: values.get('kafka-compression') as KafkaCompression | undefined,
  });
}

interface Given {
  readonly value: unknown;
  /** The name in messages: `--port`, `HOLDFAST_PORT`, `/etc/holdfast.yaml: port`. */
  readonly source: string;
  /** The base folder of a relative path. */
  readonly folder: string;
}

interface File {
  readonly path: string;
  readonly content: ReadonlyMap<string, unknown>;
}

function find(
  name: string,
  flags: Flags,
  environment: Environment,
  file: File | undefined,
): Given | undefined {
  const flag = flags[name];
  if (flag !== undefined) return { value: flag, source: `--${name}`, folder: '.' };
  const variable = environmentName(name);
  const content = environment[variable];
  if (content !== undefined && content !== '') return { value: content, source: variable, folder: '.' };
  if (file === undefined || !file.content.has(name)) return undefined;
  return { value: file.content.get(name), source: `${file.path}: ${name}`, folder: dirname(file.path) };
}

function readFile(flags: Flags, environment: Environment): File | undefined {
  const given = find('config', flags, environment, undefined);
  if (given === undefined) return undefined;
  const allowed = 'the path of a YAML file';
  const parsed = text(allowed).safeParse(given.value);
  if (!parsed.success) throw new ConfigError(`${given.source} is ${shown(given.value)}; allowed: ${allowed}`);
  const path = absolutePath(parsed.data, given.folder, given.source);
  const content = readYaml(path, 'the configuration file') ?? {};
  if (typeof content !== 'object' || Array.isArray(content)) {
    throw new ConfigError(`${path}: the content is ${shownContent(content)}; allowed: settings ${NAMES}`);
  }
  const entries = Object.entries(content);
  const unknown = entries.find(([name]) => !TABLE.some((row) => row.name === name));
  if (unknown !== undefined) {
    throw new ConfigError(`${path}: ${shown(unknown[0])} is not a setting; allowed: ${NAMES}`);
  }
  return { path, content: new Map(entries) };
}
