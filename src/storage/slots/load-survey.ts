/** Queries all workers of all processes for the load of their slots (queries.ts). */
import { Buffer } from 'node:buffer';
import type { Clock } from '../../platform/clock.ts';
import type { ShardStore } from '../store.ts';
import { queryTerms } from './queries.ts';
import { SURVEY_KEY, SURVEYS_PREFIX } from './records.ts';

/** How long an admin command waits for the workers to report what their slots hold. */
const SURVEY_MS = 2_000;

export interface SlotLoad {
  readonly slot: number;
  /** Claims that hold a lock. */
  readonly held: number;
  readonly waiting: number;
  /** The number of changes that the slot has ever had. */
  /** Rises by one with each change, as long as the slot has the same owner. */
  readonly counter: number;
  /** Size of a checkpoint. */
  readonly bytes: number;
}

/** The key under which this term writes its response. */
export function surveyKey(query: Uint8Array, term: string): string {
  return `${SURVEYS_PREFIX}${Buffer.from(query).toString('utf8')}/${term}`;
}

export function encodeLoads(loads: Iterable<SlotLoad>): Uint8Array {
  const rows = Array.from(loads, ({ slot, held, waiting, counter, bytes }) => [
    slot,
    held,
    waiting,
    counter,
    bytes,
  ]);
  return Buffer.from(JSON.stringify(rows));
}

function decodeLoads(value: Uint8Array): SlotLoad[] {
  const rows = JSON.parse(Buffer.from(value).toString('utf8')) as number[][];
  return rows.map(([slot, held, waiting, counter, bytes]) => ({ slot, held, waiting, counter, bytes }));
}

/**
 * Returns the load of the slots in this shard whose owners respond within SURVEY_MS.
 * @param id unique for each survey
 * @throws ShardError
 */
export async function surveyLoads(store: ShardStore, clock: Clock, id: string): Promise<SlotLoad[]> {
  const query = { key: SURVEY_KEY, value: Buffer.from(id), responses: `${SURVEYS_PREFIX}${id}/` };
  const { found } = await queryTerms(store, clock, query, SURVEY_MS);
  return found.flatMap(decodeLoads);
}
