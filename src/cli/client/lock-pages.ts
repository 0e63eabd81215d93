/** Lists locks for `ls` and `force-release`. Unlike the client library, it also finds the owners of their sessions. */
import { HoldfastError, type LockState } from '../../client/index.ts';
import { queryOf, readJson } from '../../client/transport/reading.ts';
import { withinRateLimit } from './rate-limit.ts';
import { noticeLine, serversOf, type ServiceFlags } from './service.ts';

const PAGE = 1_000;
const OLDER_SERVICE =
  'a process of the service is older than 0.10.0, so --owner finds no claim by the owner of its session';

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
  let servers = serversOf(flags);
  let sessionOwners: string | undefined = 'true';
  let cursor: string | undefined;
  const read = (): Promise<Page> => {
    const path = `/v1/locks?${queryOf({ prefix, owner, sessionOwners, limit: PAGE, cursor })}`;
    return readJson(servers, path, timeoutMs, undefined, (_url, { cluster }) => {
      // The addresses may lead to different clusters, and all pages must come from one.
      servers = servers.map((server) => ({ ...server, clusterId: server.clusterId ?? cluster }));
      return undefined;
    });
  };
  do {
    const page: Page = await attempt(read, cursor === undefined).catch(async (error: unknown) => {
      // An older process rejects the parameter as unknown. Any other bad request is rejected again.
      const mayBeOlder =
        error instanceof HoldfastError && ['bad_request', 'mixed_versions'].includes(error.code);
      if (!mayBeOlder || sessionOwners === undefined) throw error;
      sessionOwners = undefined;
      const plain = await attempt(read, cursor === undefined);
      if (owner) process.stderr.write(noticeLine(OLDER_SERVICE, flags.json));
      return plain;
    });
    yield page.locks;
    cursor = page.nextCursor ?? undefined;
  } while (cursor !== undefined);
}
