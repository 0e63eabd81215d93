/** Each day (UTC) has its own partition of the events table, so that a day can be dropped as a whole. */
import type { ClientBase } from 'pg';
import { LIMITS } from '../../../platform/limits.ts';
import { EVENTS, hasTable, lockSchema, SCHEMA } from './schema.ts';

export const DAY_MS = 86_400_000;

/** `2026-12-18` */
export function dayOf(ms: number): string {
  return new Date(ms).toISOString().slice(0, 10);
}

/** The oldest day that PostgreSQL keeps. Any older day is being archived or has been restored. */
export function oldestDay(now: number): string {
  return dayOf(now - LIMITS.archiveDays * DAY_MS);
}

export function tableOf(day: string): string {
  return `events_${day.replaceAll('-', '')}`;
}

/** Creates a day's table if it is missing. Safe to run concurrently. Must be called in a transaction. */
export async function createDay(client: ClientBase, day: string): Promise<void> {
  await lockSchema(client);
  if (await hasTable(client, tableOf(day))) return;
  const table = `${SCHEMA}.${tableOf(day)}`;
  const next = dayOf(Date.parse(day) + DAY_MS);
  // CREATE TABLE … PARTITION OF would wait for every reader, such as pg_dump, and block all others meanwhile.
  // The index is not on the parent table, because a migration that indexed all stored days would block the sinks.
  await client.query(
    `CREATE TABLE ${table} (LIKE ${EVENTS});
     CREATE INDEX ON ${table} (cluster, time);
     ALTER TABLE ${EVENTS} ATTACH PARTITION ${table} FOR VALUES FROM ('${day}T00:00:00Z') TO ('${next}T00:00:00Z')`,
  );
}
