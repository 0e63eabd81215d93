/** Reads the routes that the client library has no calls for. */
import { badRequest } from '../../client/errors.ts';
import { changedPathMessage, lockPath } from '../../client/transport/lock-path.ts';
import { ClusterReader } from './cluster-reader.ts';
import { withinRateLimit } from './retries.ts';
import { serversOf, type ServiceFlags } from './service.ts';

export function clusterReader(flags: ServiceFlags, timeoutMs?: number): ClusterReader['read'] {
  return new ClusterReader(flags, timeoutMs).read;
}

/**
 * @param rest what follows the name, such as `/history?limit=10`
 * @throws HoldfastError: also if the response is about another lock
 */
export async function readLock<T>(name: string, rest: string, flags: ServiceFlags): Promise<T> {
  const servers = serversOf(flags);
  const read = clusterReader(flags);
  const json = await withinRateLimit(() => read<T & { name?: string }>(lockPath(name) + rest));
  if (json.name === name) return json;
  throw badRequest(changedPathMessage(servers.map(({ url }) => url).join(' or '), name));
}
