/** Reads a route that has the name of a lock in its path. */
import { badRequest } from '../../client/errors.ts';
import { changedPathMessage, lockPath } from '../../client/transport/lock-path.ts';
import { readJson } from '../../client/transport/reading.ts';
import { withinRateLimit } from './rate-limit.ts';
import { serversOf, type ServiceFlags } from './service.ts';

const TIMEOUT_MS = 10_000;

/**
 * @param rest what follows the name, such as `/history?limit=10`
 * @throws HoldfastError: also if the response is about another lock
 */
export async function readLock<T>(name: string, rest: string, flags: ServiceFlags): Promise<T> {
  const servers = serversOf(flags);
  const json = await withinRateLimit(() =>
    readJson<T & { name?: string }>(servers, lockPath(name) + rest, TIMEOUT_MS),
  );
  if (json.name === name) return json;
  throw badRequest(changedPathMessage(servers.map(({ url }) => url).join(' or '), name));
}
