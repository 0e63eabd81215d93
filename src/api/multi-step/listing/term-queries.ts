/** Sends one query to several terms, in this process and in others. */
import type { OwnerShare } from '../../../cluster/routing/owner-shares.ts';
import type { ErrorCode } from '../../../platform/errors.ts';
import type { Op } from '../../../platform/op.ts';
import type { ResponseBytes } from '../../../protocol/binary/response.ts';
import { ask, type Asker, type Result } from '../../connections/ask.ts';

/** Resolves with the pages of all terms, or at once with the first failure. */
export async function queryTerms(
  asker: Asker,
  op: Op,
  shares: readonly OwnerShare[],
  signal: AbortSignal,
): Promise<Result<ResponseBytes[]>> {
  if (asker.connections.full(shares.length)) return { code: 'overloaded' };
  const failed = new AbortController();
  const over = AbortSignal.any([signal, failed.signal]);
  const pages: ResponseBytes[] = [];
  await Promise.all(
    shares.map(async ({ here, worker, shard, term }) => {
      op.queriedShard = shard;
      const result = await ask(asker, here || term === undefined ? worker : term, op, over);
      if (result.code === undefined) pages.push(result.body);
      else failed.abort(result.code);
    }),
  );
  return failed.signal.aborted ? { code: failed.signal.reason as ErrorCode } : { body: pages };
}
