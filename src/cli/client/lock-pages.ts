/** Lists locks for `ls` and `force-release`. Unlike the client library, it also finds the owners of their sessions. */
import type { LockState } from '../../client/index.ts';
import { Cluster } from '../../client/transport/dialing/cluster.ts';
import { queryOf, readJson } from '../../client/transport/reading.ts';
import { withinRateLimit } from './rate-limit.ts';
import { serversOf, type ServiceFlags } from './service.ts';

const PAGE = 1_000;

export interface ListedLock extends LockState {
  /** By fencing token, for the holders whose session has another owner than they have. */
  readonly sessionOwners?: Readonly<Record<number, string>>;
}

interface Page {
  readonly locks: readonly ListedLock[];
  readonly nextCursor?: string | null;
}

export interface PageFlags extends ServiceFlags {
  readonly prefix?: string | undefined;
  readonly owner?: string | undefined;
}

/** @param attempt runs the request for one page, and may retry it */
export async function* lockPages(
  flags: PageFlags,
  timeoutMs: number,
  attempt: <T>(read: () => Promise<T>, isFirst: boolean) => Promise<T> = withinRateLimit,
): AsyncGenerator<readonly ListedLock[]> {
  const { prefix, owner } = flags;
  const servers = serversOf(flags);
  // The addresses may lead to different clusters. All pages must come from the one that a client would use.
  const cluster = new Cluster(
    { now: () => performance.now() },
    servers.map(({ url }) => url),
    servers[0].clusterId,
  );
  let cursor: string | undefined;
  const read = (): Promise<Page> => {
    const path = `/v1/locks?${queryOf({ prefix, owner, sessionOwners: 'true', limit: PAGE, cursor })}`;
    return readJson(servers, path, timeoutMs, undefined, (url, report) => cluster.join(url, report));
  };
  do {
    const page: Page = await attempt(read, cursor === undefined).catch((error: unknown) => {
      throw cluster.doubt ?? error;
    });
    yield page.locks;
    cursor = page.nextCursor ?? undefined;
  } while (cursor !== undefined);
}
