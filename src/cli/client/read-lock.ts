/** Reads the routes that the client library has no calls for. */
import { badRequest } from '../../client/errors.ts';
import { Cluster } from '../../client/transport/dialing/cluster.ts';
import { changedPathMessage, lockPath } from '../../client/transport/lock-path.ts';
import { readJson } from '../../client/transport/reading.ts';
import { withinRateLimit } from './retries.ts';
import { serversOf, type ServiceFlags } from './service.ts';

const TIMEOUT_MS = 10_000;

/** The addresses may lead to different clusters. The reader accepts only the one that a client would use. */
export function clusterReader(flags: ServiceFlags, timeoutMs = TIMEOUT_MS): <T>(path: string) => Promise<T> {
  const servers = serversOf(flags);
  const urls = servers.map(({ url }) => url);
  const cluster = new Cluster({ now: () => performance.now() }, urls, servers[0].clusterId);
  return <T>(path: string) =>
    readJson<T>(servers, path, timeoutMs, undefined, (url, report) => cluster.join(url, report)).catch(
      (error: unknown) => {
        throw cluster.doubt ?? error;
      },
    );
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
