/** The URL of a PostgreSQL database. No message shows it in full, because it may contain a password. */
import { ConfigError, withoutPassword } from '../error.ts';

export const POSTGRES_URL = 'postgres://user:password@host:port/database';

/** @throws ConfigError if the string is not a PostgreSQL URL */
export function checkPostgresUrl(text: string, setting: string): string {
  const url = URL.canParse(text) ? new URL(text) : undefined;
  const isPostgres = url?.protocol === 'postgres:' || url?.protocol === 'postgresql:';
  if (isPostgres && url.hostname !== '' && url.pathname.length > 1) return text;
  const seen = url === undefined ? 'not a URL' : `"${withoutPassword(`${url.protocol}//${url.host}`)}…"`;
  throw new ConfigError(`${setting} is ${seen}; allowed: ${POSTGRES_URL}`);
}

/** Like `checkPostgresUrl`, for the value of the flag `--postgres`. @throws ConfigError also for a password */
export function checkPostgresFlag(text: string): string {
  const { password, searchParams } = new URL(checkPostgresUrl(text, '--postgres'));
  if (password === '' && !searchParams.has('password')) return text;
  throw new ConfigError(
    '--postgres has a password, which other users can see in a flag. Set HOLDFAST_POSTGRES instead',
  );
}
