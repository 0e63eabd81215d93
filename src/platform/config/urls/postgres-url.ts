/** The URL of a PostgreSQL database. No message shows it in full, because it may contain a password. */
import { ConfigError, withoutPassword } from '../error.ts';
import { isLoopback } from './address.ts';

export const POSTGRES_URL = 'postgres://user:password@host:port/database';

/** The values of PGSSLMODE that pg knows. With any other, such as `allow`, it connects without TLS. */
const SSL_MODES = ['disable', 'prefer', 'require', 'verify-ca', 'verify-full', 'no-verify'];
/** With any of these in the URL, pg uses TLS, unless the mode is `disable`. */
const TLS_PARAMETERS = ['sslmode', 'sslrootcert', 'sslcert', 'sslkey'];
/** The values of the parameter `ssl` that pg knows. */
const SSL_VALUES = ['true', '1', '0', 'no-verify'];

/** @throws ConfigError if the string is not a PostgreSQL URL, or leaves TLS to another machine undecided */
export function checkPostgresUrl(text: string, setting: string): string {
  const url = URL.canParse(text) ? new URL(text) : undefined;
  const isPostgres = url?.protocol === 'postgres:' || url?.protocol === 'postgresql:';
  if (!isPostgres || url.hostname === '' || url.pathname.length <= 1) {
    const seen = url === undefined ? 'not a URL' : `"${withoutPassword(`${url.protocol}//${url.host}`)}…"`;
    throw new ConfigError(`${setting} is ${seen}; allowed: ${POSTGRES_URL}`);
  }
  if (isOnThisMachine(url) || decidesOnTls(url)) return text;
  throw new ConfigError(
    `${setting} names another machine, so its URL needs an sslmode: add ?sslmode=verify-full for TLS, ` +
      'or ?sslmode=disable to send the login and the events in clear',
  );
}

/** The parameter `host` overrides the URL's own. A host that is a path names the folder of a Unix socket. */
function isOnThisMachine(url: URL): boolean {
  const host = parameterOf(url, 'host') || url.hostname.replace(/^%2f/i, '/');
  return host.startsWith('/') || isLoopback(host);
}

/** Follows the order in which pg reads them: the first that is present decides. */
function decidesOnTls(url: URL): boolean {
  if (TLS_PARAMETERS.some((name) => parameterOf(url, name) !== '')) return true;
  if (url.searchParams.has('ssl')) return SSL_VALUES.includes(parameterOf(url, 'ssl'));
  return (
    parameterOf(url, 'sslnegotiation') === 'direct' || SSL_MODES.includes(process.env['PGSSLMODE'] ?? '')
  );
}

/** For pg, the last occurrence counts. */
function parameterOf({ searchParams }: URL, name: string): string {
  return searchParams.getAll(name).at(-1) ?? '';
}

/** Like `checkPostgresUrl`, for the value of the flag `--postgres`. @throws ConfigError also for a password */
export function checkPostgresFlag(text: string): string {
  const { password, searchParams } = new URL(checkPostgresUrl(text, '--postgres'));
  if (password === '' && !searchParams.has('password')) return text;
  throw new ConfigError(
    '--postgres has a password, which other users can see in a flag. Set HOLDFAST_POSTGRES instead',
  );
}
