/** Kafka connection settings: brokers, certificates, login and compression. */
import { statSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { createSecureContext } from 'node:tls';
import * as z from 'zod';
import { isLoopback, parseAddress } from './urls/address.ts';
import { ConfigError, shown } from './error.ts';
import { oneOf, strict } from './schema.ts';
import { readPem, readText } from './text-file.ts';
import { readYaml } from './yaml.ts';

export interface KafkaSettings {
  /** HOST:PORT */
  readonly brokers: readonly string[];
  /** CA certificates in PEM for verifying the brokers. TLS is on if this or `client` is set. */
  readonly ca: string | undefined;
  readonly login: KafkaLogin | undefined;
  /** The client certificate and its key, in PEM. */
  readonly client?: { readonly cert: string; readonly key: string } | undefined;
  /** Defaults to `DEFAULT_COMPRESSION`. */
  readonly compression?: KafkaCompression | undefined;
  /** The files that the secrets came from, if they can be read again. */
  readonly files?: Readonly<Record<'ca' | 'login' | 'cert' | 'key', string | undefined>>;
}

export type KafkaLogin = PasswordLogin | TokenLogin;

interface PasswordLogin {
  readonly mechanism: 'PLAIN' | 'SCRAM-SHA-256' | 'SCRAM-SHA-512';
  readonly username: string;
  readonly password: string;
}

interface TokenLogin {
  readonly mechanism: 'OAUTHBEARER';
  readonly source: TokenSource;
  readonly extensions: Readonly<Record<string, string>>;
}

export type TokenSource = { readonly token: string } | { readonly file: string } | TokenEndpoint;

/** For the client credentials grant of OAuth 2. */
export interface TokenEndpoint {
  readonly url: string;
  readonly clientId: string;
  readonly clientSecret: string;
  readonly scope: string | undefined;
}

export const BROKERS = 'one or more HOST:PORT, separated by commas';
export const COMPRESSIONS = ['none', 'gzip', 'snappy', 'lz4', 'zstd'] as const;
export type KafkaCompression = (typeof COMPRESSIONS)[number];
export const DEFAULT_COMPRESSION = 'lz4';

const BROKERS_MAX = 64;
const PASSWORD_MECHANISMS = ['plain', 'scram-sha-256', 'scram-sha-512'] as const;
const MECHANISM = `one of ${PASSWORD_MECHANISMS.join(', ')}, oauthbearer`;
const TEXT = 'a string of 1–1,024 characters, in quotes if it has digits only';
const TOKEN = 'an access token, without spaces';
const TOKEN_FORM = /^[!-~]+$/;
const TOKEN_URL = 'an https:// URL without user and password (http:// only on this machine)';
const EXTENSIONS = 'names of letters, each with a string of printable ASCII';
const TOKEN_SOURCES = 'exactly one of token, token-file, or token-url with client-id and client-secret';

const text = z.string(TEXT).min(1, TEXT).max(1_024, TEXT);
const passwordLogin = strict({
  mechanism: oneOf(PASSWORD_MECHANISMS, MECHANISM),
  username: text,
  password: text,
});
const tokenLogin = strict({
  mechanism: oneOf(['oauthbearer']),
  token: z.string(TOKEN).regex(TOKEN_FORM, TOKEN).optional(),
  'token-file': text.optional(),
  'token-url': z.string(TOKEN_URL).refine(isTokenUrl, TOKEN_URL).optional(),
  'client-id': text.optional(),
  'client-secret': text.optional(),
  scope: text.optional(),
  extensions: z
    .record(z.string().regex(/^[A-Za-z]+$/), z.string(EXTENSIONS).regex(/^[ -~]+$/, EXTENSIONS), EXTENSIONS)
    .optional(),
});

/** Returns undefined if the string is not a list of brokers. */
export function parseBrokers(given: string): readonly string[] | undefined {
  const brokers = given.split(',').map((one) => one.trim());
  return brokers.length <= BROKERS_MAX && brokers.every((one) => parseAddress(one) !== undefined)
    ? brokers
    : undefined;
}

interface KafkaOptions {
  readonly certPath?: string | undefined;
  readonly keyPath?: string | undefined;
  readonly compression?: KafkaCompression | undefined;
}

/** @throws ConfigError if a file is unreadable or invalid */
export function readKafka(
  brokers: readonly string[],
  caPath: string | undefined,
  loginPath: string | undefined,
  { certPath, keyPath, compression }: KafkaOptions = {},
): KafkaSettings {
  return {
    brokers,
    ca: caPath === undefined ? undefined : readCertificates(caPath),
    login: loginPath === undefined ? undefined : readLogin(loginPath),
    client: readClientCertificate(certPath, keyPath),
    compression,
  };
}

/** Like `readKafka`, but new connections read the files again. */
export const readRenewableKafka: typeof readKafka = (brokers, ca, login, options) => {
  const settings = readKafka(brokers, ca, login, options);
  const files = { ca, login, cert: options?.certPath, key: options?.keyPath };
  const paths = Object.values(files).filter((path) => path !== undefined);
  // A pipe can be read only once.
  return paths.length > 0 && paths.every((path) => statSync(path).isFile())
    ? { ...settings, files }
    : settings;
};

/** @throws ConfigError, which never quotes the file's content */
export function readTokenFile(path: string): string {
  const token = readText(path, 'the token file').trim();
  if (!TOKEN_FORM.test(token)) throw new ConfigError(`${path}: the token file is wrong; allowed: ${TOKEN}`);
  return token;
}

function readCertificates(path: string): string {
  const pem = readPem(path, 'the certificate file');
  if (!pem.includes('-----BEGIN CERTIFICATE-----'))
    throw new ConfigError(`${path}: the certificate file has no certificate in PEM`);
  return pem;
}

function readClientCertificate(
  certPath: string | undefined,
  keyPath: string | undefined,
): KafkaSettings['client'] {
  if (certPath === undefined && keyPath === undefined) return undefined;
  if (certPath === undefined)
    throw new ConfigError('kafka-cert is missing; allowed: the certificate file of kafka-key');
  if (keyPath === undefined)
    throw new ConfigError('kafka-key is missing; allowed: the key file of kafka-cert');
  const client = { cert: readCertificates(certPath), key: readPem(keyPath, 'the key file') };
  try {
    // Node would treat an empty key as no key.
    if (!client.key.includes('PRIVATE KEY-----')) throw new Error('no key in PEM');
    createSecureContext(client);
  } catch (error) {
    throw new ConfigError(
      `${keyPath}: the key file is wrong (${(error as Error).message}); allowed: the key of ${certPath} in PEM, without a passphrase`,
    );
  }
  return client;
}

function readLogin(path: string): KafkaLogin {
  const content = readYaml(path, 'the login file');
  if (tokenLogin.shape.mechanism.safeParse((content as { mechanism?: unknown } | null)?.mechanism).success) {
    const login = parseLogin(tokenLogin, content, path);
    return {
      mechanism: 'OAUTHBEARER',
      source: tokenSourceOf(login, path),
      extensions: login.extensions ?? {},
    };
  }
  const { mechanism, username, password } = parseLogin(passwordLogin, content, path);
  return { mechanism: mechanism.toUpperCase() as PasswordLogin['mechanism'], username, password };
}

function parseLogin<Login>(schema: z.ZodType<Login>, content: unknown, path: string): Login {
  const parsed = schema.safeParse(content);
  if (parsed.success) return parsed.data;
  const { path: at, message } = parsed.error.issues[0]!;
  const where = at.length === 0 ? 'the login file' : shown(String(at[0]));
  throw new ConfigError(`${path}: ${where} is missing or wrong; allowed: ${message}`);
}

function tokenSourceOf(login: z.infer<typeof tokenLogin>, path: string): TokenSource {
  const { token, 'token-file': file, 'token-url': url, scope } = login;
  const { 'client-id': clientId, 'client-secret': clientSecret } = login;
  if ([token, file, url ?? clientId ?? clientSecret ?? scope].filter(Boolean).length === 1) {
    if (token !== undefined) return { token };
    if (file !== undefined) {
      const source = { file: resolve(dirname(path), file) };
      // A wrong path should fail at startup, not at the first login.
      readTokenFile(source.file);
      return source;
    }
    if (url !== undefined && clientId !== undefined && clientSecret !== undefined)
      return { url, clientId, clientSecret, scope };
  }
  throw new ConfigError(`${path}: the source of the token is missing or wrong; allowed: ${TOKEN_SOURCES}`);
}

function isTokenUrl(given: string): boolean {
  if (!URL.canParse(given)) return false;
  const { protocol, hostname, username, password } = new URL(given);
  const isPrivate = protocol === 'https:' || (protocol === 'http:' && isLoopback(hostname));
  return isPrivate && username === '' && password === '';
}
