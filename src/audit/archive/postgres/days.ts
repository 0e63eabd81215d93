/** The events of each day (UTC) are a table of their own, which can go as a whole. */
import type { ClientBase } from 'pg';
import { LIMITS } from '../../../platform/limits.ts';
import { EVENTS, hasTable, lockSchema, SCHEMA } from './schema.ts';

export const DAY_MS = 86_400_000;

/** `2026-12-18` */
export function dayOf(ms: number): string {
  return new Date(ms).toISOString().slice(0, 10);
}

/** The first day that PostgreSQL keeps. Older days are on their way to S3, or were restored on their own. */
export function oldestDay(now: number): string {
  return dayOf(now - LIMITS.archiveDays * DAY_MS);
}

export function tableOf(day: string): string {
  return `events_${day.replaceAll('-', '')}`;
}

/** Makes the table of a day if there is none. Several programs may do it at once. Needs a transaction. */
export async function createDay(client: ClientBase, day: string): Promise<void> {
  await lockSchema(client);
  if (await hasTable(client, tableOf(day))) return;
  const table = `${SCHEMA}.${tableOf(day)}`;
  const next = dayOf(Date.parse(day) + DAY_MS);
  // CREATE TABLE … PARTITION OF would wait for every reader, such as pg_dump, and block all others meanwhile.
  await client.query(
    `CREATE TABLE ${table} (LIKE ${EVENTS});
     ALTER TABLE ${EVENTS} ATTACH PARTITION ${table} FOR VALUES FROM ('${day}T00:00:00Z') TO ('${next}T00:00:00Z')`,
  );
}
