/**
 * Queries all workers that have a term on a shard. The query is a key that every worker watches. Each
 * worker responds by writing a key of its own, bound to the lease of its term.
 */
import { type Clock, sleep } from '../../platform/clock.ts';
import { eachEntry, prefixEnd, type ShardStore } from '../store.ts';
import { TERM_PREFIX } from './records.ts';

export interface Query {
  readonly key: string;
  readonly value: Uint8Array;
  /**
   * Each term writes its response under this prefix followed by its id. The prefix is unique for each
   * query.
   */
  readonly responses: string;
}

const POLL_MS = 20;
/**
 * The query is rewritten at this interval, because a worker that has just begun its term may have missed
 * it.
 */
const RESEND_MS = 1_000;

/**
 * Returns the responses that arrived within `withinMs`, and the living terms that have not responded.
 * @throws ShardError
 */
export async function queryTerms(
  store: ShardStore,
  clock: Clock,
  { key, value, responses }: Query,
  withinMs: number,
): Promise<{ found: Uint8Array[]; missing: string[] }> {
  const until = clock.now() + withinMs;
  const lease = await store.grantLease(2 * withinMs);
  const put = { put: key, value, ...(lease !== '' && { lease }) };
  let sentAt = -Infinity;
  try {
    for (;;) {
      if (clock.now() - sentAt >= RESEND_MS) {
        sentAt = clock.now();
        await store.txn({ compares: [], changes: [put] });
      }
      // Read the terms first: a term that begins later has nothing to report.
      const missing = new Set<string>();
      await eachEntry(store, TERM_PREFIX, { keysOnly: true }, (term) => {
        missing.add(term.key.slice(TERM_PREFIX.length));
      });
      const found: Uint8Array[] = [];
      await eachEntry(store, responses, {}, (response) => {
        missing.delete(response.key.slice(responses.length));
        found.push(response.value);
      });
      if (missing.size === 0 || clock.now() >= until) return { found, missing: [...missing] };
      await sleep(clock, POLL_MS);
    }
  } finally {
    await store.txn({
      compares: [],
      changes: [{ delete: key }, { delete: responses, upTo: prefixEnd(responses) }],
    });
    if (lease !== '') await store.revokeLease(lease);
  }
}
