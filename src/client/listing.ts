/** Lists locks. The service offers this only over HTTP. */
import type { LockState } from './protocol/response.ts';
import type { ApiKey } from './transport/api-key.ts';
import type { HttpServer } from './transport/http.ts';
import type { Keeper } from './locks/keeper.ts';
import { SILENCE_MS } from './limits.ts';
import { ping } from './protocol/ops.ts';
import { callOnce } from './locks/single-call.ts';
import { checkOptions } from './options.ts';
import { alsoIterable } from './pages.ts';
import { queryOf, readJson } from './transport/reading.ts';

export interface ListOptions {
  /** Only locks whose name begins with this. */
  readonly prefix?: string | undefined;
  /** Only locks that this owner holds. */
  readonly owner?: string | undefined;
  /** The maximum number of locks per page: 1–1,000. Default 100. */
  readonly limit?: number | undefined;
  /** `nextCursor` of the previous page. */
  readonly cursor?: string | undefined;
}

/** The locks are in no particular order. If there are several shards, each was read at a different moment. */
export interface LockPage {
  readonly locks: readonly LockState[];
  /** Present if there may be more locks. Pass it as `cursor`. */
  readonly nextCursor?: string;
}

/** @internal */
export function list(
  keeper: Keeper,
  servers: readonly HttpServer<ApiKey>[],
  options: ListOptions,
): Promise<LockPage> & AsyncIterable<LockState> {
  checkOptions('list', options, ['prefix', 'owner', 'limit', 'cursor']);
  const { owner, limit } = options;
  const prefix = options.prefix && keeper.nameOf(options.prefix);
  const page = (cursor: string | undefined): Promise<LockPage> =>
    readPage(keeper, servers, `/v1/locks?${queryOf({ prefix, owner, limit, cursor })}`);
  return alsoIterable(page(options.cursor), async function* (first) {
    for (let { locks, nextCursor } = await first; ; { locks, nextCursor } = await page(nextCursor)) {
      yield* locks;
      if (nextCursor === undefined) return;
    }
  });
}

/** The connection decides which cluster is the client's, and when to give it up. */
async function readPage(
  keeper: Keeper,
  servers: readonly HttpServer<ApiKey>[],
  path: string,
): Promise<LockPage> {
  const {
    connection: { cluster },
    host,
    timeoutMs,
  } = keeper;
  const connect = (ms: number): Promise<void> =>
    callOnce(keeper, { op: ping, name: '', giveUpAt: host.now() + ms }, () => {});
  let foundOtherCluster = false;
  const read = (): Promise<LockPage> =>
    readJson(servers, path, timeoutMs, host.sendHttp, (url, report) => {
      const mismatch = cluster.join(url, report);
      if (mismatch) foundOtherCluster = true;
      return mismatch;
    });
  // A listing also works where WebSockets don't, and has errors of its own.
  if (!cluster.id && servers.length > 1) await connect(Math.min(timeoutMs, SILENCE_MS) / 2).catch(() => {});
  return read().catch((error: unknown) =>
    foundOtherCluster ? connect(timeoutMs).then(read) : Promise.reject(error),
  );
}
