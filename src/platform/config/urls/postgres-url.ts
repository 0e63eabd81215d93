/** The address of a PostgreSQL, as one URL. No message shows it, because it may have a password. */
import { ConfigError, withoutPassword } from '../error.ts';

export const POSTGRES_URL = 'postgres://user:password@host:port/database';

/** @throws ConfigError: it is no such URL */
export function checkPostgresUrl(text: string, setting: string): string {
  const url = URL.canParse(text) ? new URL(text) : undefined;
  const isPostgres = url?.protocol === 'postgres:' || url?.protocol === 'postgresql:';
  if (isPostgres && url.hostname !== '' && url.pathname.length > 1) return text;
  const seen = url === undefined ? 'no URL' : `«${withoutPassword(`${url.protocol}//${url.host}`)}…»`;
  throw new ConfigError(`${setting} is ${seen}; allowed: ${POSTGRES_URL}`);
}
