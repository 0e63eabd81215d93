/** Lists locks for `ls` and `force-release`. Unlike the client library, it also finds the owners of their sessions. */
import { queryOf } from '../../client/transport/reading.ts';
import type { LockList, LockState } from '../../protocol/responses.ts';
import { withinRateLimit } from './retries.ts';
import { clusterReader } from './read-lock.ts';
import type { ServiceFlags } from './service.ts';

const PAGE = 1_000;

export interface PageFlags extends ServiceFlags {
  readonly prefix?: string | undefined;
  readonly owner?: string | undefined;
}

/** @param attempt runs the request for one page, and may retry it */
export async function* lockPages(
  flags: PageFlags,
  timeoutMs: number,
  attempt: <T>(read: () => Promise<T>, isFirst: boolean) => Promise<T> = withinRateLimit,
): AsyncGenerator<readonly LockState[]> {
  const { prefix, owner } = flags;
  const read = clusterReader(flags, timeoutMs);
  let cursor: string | undefined;
  do {
    const path = `/v1/locks?${queryOf({ prefix, owner, sessionOwners: 'true', limit: PAGE, cursor })}`;
    const page: LockList = await attempt(() => read<LockList>(path), cursor === undefined);
    yield page.locks;
    cursor = page.nextCursor;
  } while (cursor !== undefined);
}
