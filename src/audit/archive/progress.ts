/** Records how far the sinks have got, so that a query can tell "nothing happened" from "not stored yet". */
import { setTimeout as pause } from 'node:timers/promises';
import { LIMITS } from '../../platform/limits.ts';
import type { Database } from './postgres/database.ts';
import { type SinkRun, untilDone } from './retries.ts';
import { SCHEMA } from './postgres/schema.ts';

export interface SinkProgress {
  readonly partitions: number;
  /** For each partition that this sink reads, the time up to which its events are stored. */
  readonly storedUntil: ReadonlyMap<number, string>;
}

const NO_PROGRESS: SinkProgress = { partitions: 0, storedUntil: new Map() };
const UNKNOWN = '-infinity';

/** The time may fall, or one reading of a clock that is ahead would claim progress until that time has come. */
const RECORD = `
  INSERT INTO ${SCHEMA}.progress
  SELECT partition, least(until, now()) FROM unnest($1::integer[], $2::timestamptz[]) AS given (partition, until)
  ON CONFLICT (partition) DO UPDATE SET until = excluded.until WHERE excluded.until > '${UNKNOWN}'`;

/**
 * @param lag how many events of the partition are not stored yet
 * @param last the time of the last event that this sink has stored of it
 */
export function storedUntil(lag: number, last: string | undefined, nowMs: number): string {
  const lastMs = lag === 0 ? nowMs : Date.parse(last ?? '');
  // A wrong clock or another producer may have given the event any time.
  const isPlausible = lastMs > 0 && lastMs <= nowMs + LIMITS.sinkProgressSlackMs;
  return isPlausible ? new Date(Math.min(lastMs, nowMs)).toISOString() : UNKNOWN;
}

/** @throws AbortError */
export async function recordProgress(
  database: Database,
  intake: { progress(): Promise<SinkProgress> },
  run: SinkRun,
): Promise<void> {
  for (;;) {
    await pause(LIMITS.sinkProgressMs, undefined, { signal: run.stop });
    // The intake reports Kafka failures itself. No progress is recorded meanwhile.
    const progress = await intake.progress().catch(() => NO_PROGRESS);
    if (progress.storedUntil.size > 0)
      await untilDone('PostgreSQL', run, () => storeProgress(database, progress));
  }
}

export async function storeProgress(
  database: Database,
  { partitions, storedUntil: times }: SinkProgress,
): Promise<void> {
  await database.prepare();
  await database.transaction(async (client) => {
    await client.query(RECORD, [[...times.keys()], [...times.values()]]);
    // A re-created topic can have fewer partitions.
    await client.query(`DELETE FROM ${SCHEMA}.progress WHERE partition >= $1`, [partitions]);
  });
}
