/** Records how far the sinks have got, so that a query can tell "nothing happened" from "not stored yet". */
import { setTimeout as pause } from 'node:timers/promises';
import { LIMITS } from '../../platform/limits.ts';
import type { Database } from './postgres/database.ts';
import type { Intake } from './intake.ts';
import { type SinkRun, untilDone } from './retries.ts';
import { SCHEMA } from './postgres/schema.ts';

const NO_PROGRESS = { partitions: 0, storedUntil: new Map<number, string>() };

const RECORD = `
  INSERT INTO ${SCHEMA}.progress SELECT * FROM unnest($1::integer[], $2::timestamptz[])
  ON CONFLICT (partition) DO UPDATE SET until = greatest(progress.until, excluded.until)`;

/** @throws AbortError */
export async function recordProgress(database: Database, intake: Intake, run: SinkRun): Promise<void> {
  for (;;) {
    await pause(LIMITS.sinkProgressMs, undefined, { signal: run.stop });
    // The intake reports Kafka failures itself. No progress is recorded meanwhile.
    const { partitions, storedUntil } = await intake.progress().catch(() => NO_PROGRESS);
    if (storedUntil.size === 0) continue;
    await untilDone('PostgreSQL', run, async () => {
      await database.prepare();
      await database.transaction(async (client) => {
        await client.query(RECORD, [[...storedUntil.keys()], [...storedUntil.values()]]);
        // A re-created topic can have fewer partitions.
        await client.query(`DELETE FROM ${SCHEMA}.progress WHERE partition >= $1`, [partitions]);
      });
    });
  }
}
