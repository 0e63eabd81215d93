/**
 * The addresses and credentials of a shard. Certificates and passwords are read
 * again for each connection and each login, so that they can be changed while
 * the process runs.
 */
import { createPrivateKey, X509Certificate } from 'node:crypto';
import { ConfigError } from '../../../platform/config/error.ts';
import { parseEndpoint } from '../../../platform/config/urls/address.ts';
import type { Endpoint } from '../../../platform/config/urls/address.ts';
import type { ShardSettings } from '../../../platform/config/shards.ts';
import { type TimeLimits, timeLimits } from '../../../platform/limits.ts';
import { readPem, readText } from '../../../platform/config/text-file.ts';
import { lastUsable } from '../../../platform/secrets/last-usable.ts';
import { checkComplete } from '../../../platform/secrets/validity.ts';
import { Addresses } from './addresses.ts';
import { PingBackoff } from './ping-backoff.ts';

/** In PEM. */
export interface Certificates {
  /** The trusted certificate authorities. If undefined, Node's defaults are used. */
  readonly ca: Buffer | undefined;
  readonly cert: Buffer | undefined;
  readonly key: Buffer | undefined;
}

export interface Access {
  readonly shard: string;
  readonly endpoints: readonly Endpoint[];
  readonly addresses: Addresses;
  readonly pings: PingBackoff;
  /** Whether the endpoints use TLS. Either all of them do, or none. */
  readonly tls: boolean;
  readonly username: string | undefined;
  /** Reads the password file. If it has become empty or unreadable, returns the last password. @throws ConfigError */
  readonly password: () => string;
  /** Reads the certificate files. If they have become unusable, returns their last usable content. */
  readonly certificates: () => Certificates;
  readonly limits: TimeLimits;
  /** How many of the first endpoints are preferred to the others, because they are near. */
  readonly near: number;
}

/** @throws ConfigError for unusable certificates, or a mix of http and https endpoints */
export function readAccess(settings: ShardSettings): Access {
  const shard = settings.name;
  const endpoints = settings.endpoints.map(parseEndpoint);
  const secure = endpoints.filter((endpoint) => endpoint.url.startsWith('https:')).length;
  if (endpoints.length === 0 || (secure > 0 && secure < endpoints.length)) {
    throw new ConfigError(`shard ${shard}: endpoints must be one or more addresses, all http or all https`);
  }
  const { tls, auth } = settings;
  const certificates = lastUsable(
    () => readCertificates(shard, tls),
    ({ ca, cert }) => checkComplete(ca, cert),
  );
  if (secure > 0) certificates();
  return {
    shard,
    endpoints,
    addresses: new Addresses(endpoints),
    pings: new PingBackoff(),
    tls: secure > 0,
    username: auth?.username,
    password: lastUsable(() => readPassword(settings), checkPassword),
    certificates,
    limits: timeLimits(settings.place?.regions.length ?? 1),
    near: settings.near ?? 0,
  };
}

function readPassword({ name, auth }: ShardSettings): string {
  return auth ? readText(auth.passwordFile, `auth.passwordFile of shard ${name}`).replace(/\n$/, '') : '';
}

function checkPassword(password: string): void {
  if (password === '') throw new Error('the password file is empty');
}

/** The environment variable for root certificates, which other gRPC clients also read. */
const ROOTS = 'GRPC_DEFAULT_SSL_ROOTS_FILE_PATH';

function readCertificates(shard: string, tls: ShardSettings['tls']): Certificates {
  const read = (path: string | undefined, setting: string) =>
    path === undefined ? undefined : Buffer.from(readPem(path, `${setting} of shard ${shard}`));
  const cert = read(tls?.cert, 'tls.cert');
  const key = read(tls?.key, 'tls.key');
  const ca = read(tls?.ca, 'tls.ca') ?? read(process.env[ROOTS] || undefined, ROOTS);
  if (ca !== undefined && !ca.includes('CERTIFICATE-----')) {
    throw new ConfigError(`shard ${shard}: tls.ca holds no certificate in PEM`);
  }
  if (cert !== undefined && key !== undefined) checkPair(shard, cert, key);
  return { ca, cert, key };
}

/** Checks the certificate and its key. The messages of OpenSSL for these mistakes name neither file. */
function checkPair(shard: string, cert: Buffer, key: Buffer): void {
  const reject = (what: string) => {
    throw new ConfigError(`shard ${shard}: ${what}`);
  };
  if (cert.includes('PRIVATE KEY-----') && !cert.includes('BEGIN CERTIFICATE')) {
    reject('tls.cert holds a private key; are tls.cert and tls.key swapped?');
  }
  if (key.includes('ENCRYPTED')) reject('tls.key is encrypted; allowed: a key without a passphrase');
  if (!key.includes('PRIVATE KEY-----')) reject('tls.key holds no private key in PEM');
  let fits = false;
  try {
    fits = new X509Certificate(cert).checkPrivateKey(createPrivateKey(key));
  } catch (error) {
    reject(`tls.cert or tls.key can't be read as PEM: ${(error as Error).message}`);
  }
  if (!fits) reject('tls.key is not the key of the certificate in tls.cert');
}
