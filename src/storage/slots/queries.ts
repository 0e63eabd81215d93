/**
 * Asks all workers that have a term on a shard. The question is a key that every worker watches; each
 * answers with one key of its own, on the lease of its term.
 */
import { type Clock, sleep } from '../../platform/clock.ts';
import { eachEntry, prefixEnd, type ShardStore } from '../store.ts';
import { TERM_PREFIX } from './records.ts';

export interface Query {
  readonly key: string;
  readonly value: Uint8Array;
  /** Each term puts its answer under this prefix and its id. Unique for each question. */
  readonly responses: string;
}

const POLL_MS = 20;
/** A worker that begins its term while the question is there may not have seen it. */
const AGAIN_MS = 1_000;

/**
 * Returns the answers that came within `withinMs`, and the terms that live and have not answered.
 * @throws ShardError
 */
export async function askTerms(
  store: ShardStore,
  clock: Clock,
  { key, value, responses }: Query,
  withinMs: number,
): Promise<{ found: Uint8Array[]; missing: string[] }> {
  const until = clock.now() + withinMs;
  const lease = await store.grantLease(2 * withinMs);
  const put = { put: key, value, ...(lease !== '' && { lease }) };
  let askedAt = -Infinity;
  try {
    for (;;) {
      if (clock.now() - askedAt >= AGAIN_MS) {
        askedAt = clock.now();
        await store.txn({ compares: [], changes: [put] });
      }
      // The terms first: one that begins later has no answer to give.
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
