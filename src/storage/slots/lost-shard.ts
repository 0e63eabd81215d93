/**
 * Makes all workers give up a lost shard before its slots are recreated. A worker may still hold a slot
 * in memory that left the shard just before the loss. Once the worker has responded in the slot's new
 * shard, the slot has either arrived there or never will.
 */
import { Buffer } from 'node:buffer';
import type { Clock } from '../../platform/clock.ts';
import { LIMITS } from '../../platform/limits.ts';
import type { ShardStore } from '../store.ts';
import { queryTerms } from './queries.ts';
import { GIVEN_UP_PREFIX, LOST_KEY } from './records.ts';

interface LostQuery {
  readonly id: string;
  /** Name of the lost shard. */
  readonly shard: string;
}

export function decodeLostQuery(value: Uint8Array): LostQuery {
  return JSON.parse(Buffer.from(value).toString('utf8')) as LostQuery;
}

/** The key under which this term writes its response. */
export function givenUpKey({ id }: LostQuery, term: string): string {
  return `${GIVEN_UP_PREFIX}${id}/${term}`;
}

/**
 * Sends the request through `store`, a surviving shard. Returns its terms that did not give up the lost
 * shard in time.
 * @throws ShardError
 */
export async function requestGiveUp(
  store: ShardStore,
  clock: Clock,
  query: LostQuery,
): Promise<readonly string[]> {
  const request = {
    key: LOST_KEY,
    value: Buffer.from(JSON.stringify(query)),
    responses: givenUpKey(query, ''),
  };
  return (await queryTerms(store, clock, request, LIMITS.givenUpMs)).missing;
}
