/**
 * Makes all workers give up a shard that is lost, before its slots are made anew: a worker may still
 * have a slot in memory that left the shard in its last moments. Such a slot is in its new shard
 * when the worker has answered there, or nowhere.
 */
import { Buffer } from 'node:buffer';
import type { Clock } from '../../platform/clock.ts';
import { LIMITS } from '../../platform/limits.ts';
import type { ShardStore } from '../store.ts';
import { askTerms } from './queries.ts';
import { GIVEN_UP_PREFIX, LOST_KEY } from './records.ts';

interface LostQuery {
  readonly id: string;
  /** Name of the lost shard. */
  readonly shard: string;
}

export function decodeLostQuery(value: Uint8Array): LostQuery {
  return JSON.parse(Buffer.from(value).toString('utf8')) as LostQuery;
}

/** The key for the answer of this term. */
export function givenUpKey({ id }: LostQuery, term: string): string {
  return `${GIVEN_UP_PREFIX}${id}/${term}`;
}

/**
 * Returns the terms on `store`, another shard, that have not given up the lost one in time.
 * @throws ShardError
 */
export async function askToGiveUp(
  store: ShardStore,
  clock: Clock,
  query: LostQuery,
): Promise<readonly string[]> {
  const asked = {
    key: LOST_KEY,
    value: Buffer.from(JSON.stringify(query)),
    responses: givenUpKey(query, ''),
  };
  return (await askTerms(store, clock, asked, LIMITS.givenUpMs)).missing;
}
