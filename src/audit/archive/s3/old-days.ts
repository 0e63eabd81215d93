/**
 * Moves days that PostgreSQL has kept long enough to S3:
 *
 *   queryable ─ exported, S3 has confirmed every object ─► queryable ─ no event came meanwhile ─► dropped
 *       ▲                                                     └─ one did ─┐
 *       └─────────────────────────────────────────────────────────────────┘
 *
 * In S3 a day is a folder of parts plus a manifest, which is written last. An event that arrives after the
 * drop re-creates the day's table, which is later exported with another manifest.
 */
import { createHash } from 'node:crypto';
import { promisify } from 'node:util';
import { gzip } from 'node:zlib';
import type { ClientBase, DatabaseError } from 'pg';
import * as z from 'zod';
import { LIMITS } from '../../../platform/limits.ts';
import { OVERDUE_WARN_MS } from '../../../platform/running-time.ts';
import { withArchiverLease } from '../postgres/archiver-lease.ts';
import type { Database } from '../postgres/database.ts';
import { Retention } from '../postgres/retention.ts';
import type { Objects } from './objects.ts';
import type { SinkRun } from '../retries.ts';
import { EVENTS, SCHEMA } from '../postgres/schema.ts';

/** How long dropping a day waits for readers. Inserts and queries wait behind it. */
const DROP_DAY_LOCK_MS = 500;
/** Uncompressed size of one part of an archived day. A part is built in memory. */
const ARCHIVE_PART_CHARACTERS = 64 * 1024 * 1024;

const compress = promisify(gzip);
const PAGE = 5_000;
const KEY = 'lock, slot, number, place, cluster, time';
/** PostgreSQL's codes for a lock timeout and for a deadlock. */
const BUSY = ['55P03', '40P01'];

/** Queries need this to notice that a wrong clock has put events into a day that left before their predecessors. */
const RECORD_REMOVED_SLOTS = `
  INSERT INTO ${SCHEMA}.removed_slots
  SELECT cluster, slot, number, $2::date FROM json_to_recordset($1) AS (cluster text, slot integer, number bigint)
  ON CONFLICT (cluster, slot) DO UPDATE SET number = excluded.number, day = excluded.day
  WHERE removed_slots.number < excluded.number`;

const manifestSchema = z.object({
  format: z.literal('holdfast audit archive 1'),
  day: z.string(),
  events: z.int(),
  parts: z.array(z.object({ name: z.string(), events: z.int(), sha256: z.string() })),
});
export type Manifest = z.infer<typeof manifestSchema>;

/** @throws ZodError, SyntaxError */
export function parseManifest(text: string): Manifest {
  return manifestSchema.parse(JSON.parse(text));
}

interface OldTable {
  /** Distinguishes a table from a later one with the same name. */
  readonly oid: number;
  readonly name: string;
  readonly day: string;
}

export class OldDays {
  private readonly database: Database;
  private readonly objects: Objects | undefined;
  private readonly run: SinkRun;
  private readonly retention: Retention;
  /** For tables that are exported but not yet dropped: the number of exported events, by oid. */
  private readonly exported = new Map<number, number>();
  /** The days whose wait for their countdown has been logged. */
  private readonly reported = new Set<string>();
  private isBlocked = false;

  /** @param objects if undefined, the days that `retention` lets go are dropped without a copy */
  constructor(
    database: Database,
    objects: Objects | undefined,
    run: SinkRun,
    retention = new Retention(database, objects && 'archive'),
  ) {
    this.database = database;
    this.objects = objects;
    this.run = run;
    this.retention = retention;
  }

  /** Archives the days that are too old. Returns false if some have to wait for a reader or for another sink. */
  async archive(): Promise<boolean> {
    if ((await this.dueTables()).length === 0) return true;
    const isDone = await withArchiverLease(this.database, async () => {
      // Another sink may have just archived some of the tables.
      for (const table of await this.dueTables()) {
        if (!(await this.archiveTable(table))) return false;
        this.run.health.overdueDays--;
      }
      return true;
    });
    return isDone === true;
  }

  /** Returns the tables that may leave now. Days that only wait for their countdown count as overdue too. */
  private async dueTables(): Promise<OldTable[]> {
    const { run, reported } = this;
    const tables = await this.database.transaction(unrestoredTables);
    const overdue = await this.retention.findOverdue(tables.map(({ day }) => day));
    run.health.overdueDays = tables.filter(({ day }) => overdue.has(day)).length;
    for (const day of reported) if (!overdue.has(day)) reported.delete(day);
    for (const [day, leftMs] of overdue) {
      if (leftMs < OVERDUE_WARN_MS || reported.has(day)) continue;
      reported.add(day);
      run.report('warn', 'an old day stays until sinks have run for long enough', { day, leftMs });
    }
    return tables.filter(({ day }) => overdue.get(day) === 0);
  }

  private async archiveTable(table: OldTable): Promise<boolean> {
    const { database, objects, exported, run } = this;
    const { oid, day } = table;
    if (objects !== undefined && !exported.has(oid))
      exported.set(oid, await exportTable(database, table, objects));
    let events: number | undefined;
    try {
      // Counting a day's events is slow, so first check that the lock for the drop is available.
      await database.transaction(lockEvents);
      events = await database.transaction(
        (client) => drop(client, table, exported.get(oid), this.retention),
        LIMITS.postgresWholeDayMs,
      );
    } catch (error) {
      if (!BUSY.includes((error as DatabaseError).code ?? '')) throw error;
      if (!this.isBlocked)
        run.report('warn', 'an old day stays until a long reader such as pg_dump has ended', { day });
      this.isBlocked = true;
      return false;
    }
    this.isBlocked = false;
    exported.delete(oid);
    database.forgetDays();
    if (events === undefined) return false;
    run.report('info', objects ? 'moved a day to S3' : 'dropped a day', { day, events });
    return true;
  }
}

/** Older versions renamed a table to `leaving_…` before they exported it. */
async function unrestoredTables(client: ClientBase): Promise<OldTable[]> {
  await client.query(`DELETE FROM ${SCHEMA}.restored WHERE until < now()`);
  const restored = await client.query<{ day: string }>(`SELECT day::text FROM ${SCHEMA}.restored`);
  const kept = new Set(restored.rows.map(({ day }) => day));
  const { rows } = await client.query<{ oid: number; name: string }>(
    `SELECT oid, relname AS name FROM pg_class WHERE relnamespace = '${SCHEMA}'::regnamespace AND relkind = 'r'
     ORDER BY right(relname, 8)`,
  );
  const tables = rows.flatMap(({ oid, name }) => {
    const match = /^(?:events|leaving)_(\d{4})(\d\d)(\d\d)$/.exec(name);
    return match === null ? [] : [{ oid, name: `${SCHEMA}.${name}`, day: match.slice(1).join('-') }];
  });
  return tables.filter(({ day }) => !kept.has(day));
}

/** Inserts and queries queue behind this lock, so the wait for it is kept short. */
async function lockEvents(client: ClientBase): Promise<void> {
  await client.query(
    `SET LOCAL lock_timeout = ${DROP_DAY_LOCK_MS}; LOCK TABLE ONLY ${EVENTS} IN ACCESS EXCLUSIVE MODE`,
  );
}

/**
 * Returns the number of dropped events. Returns undefined, and keeps the table, if it has changed since its export
 * or its day is no longer due.
 *
 * @param exported the number of events in S3, or undefined if S3 is not configured
 */
async function drop(
  client: ClientBase,
  { oid, name, day }: OldTable,
  exported: number | undefined,
  retention: Retention,
): Promise<number | undefined> {
  // This stops inserts of that day only. Events are never updated or deleted, so the same count means the same events.
  await client.query(
    `SET LOCAL lock_timeout = ${LIMITS.postgresTransactionMs}; LOCK TABLE ${name} IN SHARE MODE`,
  );
  const same = await client.query(`SELECT WHERE '${name}'::regclass::oid = $1`, [oid]);
  if (same.rowCount === 0) return undefined;
  const { rows: slots } = await client.query<{
    cluster: string;
    slot: number;
    number: string;
    events: string;
  }>(`SELECT cluster, slot, max(number) AS number, count(*) AS events FROM ${name} GROUP BY cluster, slot`);
  const events = slots.reduce((sum, slot) => sum + Number(slot.events), 0);
  if (events !== (exported ?? events)) return undefined;
  if (!(await retention.end(client, day))) return undefined;
  await lockEvents(client);
  const restored = await client.query(`SELECT FROM ${SCHEMA}.restored WHERE day = $1`, [day]);
  if (restored.rowCount === 1) return undefined;
  await client.query(`DROP TABLE ${name}`);
  await client.query(`INSERT INTO ${SCHEMA}.removed VALUES ($1) ON CONFLICT DO NOTHING`, [day]);
  await client.query(RECORD_REMOVED_SLOTS, [JSON.stringify(slots), day]);
  return events;
}

/** Uploads a table and returns its number of events. The same events always produce the same objects. */
async function exportTable(
  database: Database,
  { name: table, day }: OldTable,
  objects: Objects,
): Promise<number> {
  const parts: Manifest['parts'] = [];
  let lines: string[] = [];
  let characters = 0;
  const endPart = async (): Promise<void> => {
    if (lines.length === 0) return;
    const body = await compress(`${lines.join('\n')}\n`);
    const sha256 = hashOf(body);
    const name = `${day}/${sha256.slice(0, 16)}.ndjson.gz`;
    await objects.putCold(name, body);
    parts.push({ name, events: lines.length, sha256 });
    lines = [];
    characters = 0;
  };
  for await (const page of pagesOf(database, table)) {
    lines.push(...page);
    for (const event of page) characters += event.length;
    if (characters >= ARCHIVE_PART_CHARACTERS) await endPart();
  }
  await endPart();
  const events = parts.reduce((sum, part) => sum + part.events, 0);
  const manifest: Manifest = { format: 'holdfast audit archive 1', day, events, parts };
  const text = Buffer.from(`${JSON.stringify(manifest, null, 2)}\n`);
  // The manifest uses the standard storage class, so it is readable while the parts are in Glacier.
  if (events > 0) await objects.put(`${manifestsOf(day)}${hashOf(text).slice(0, 16)}.json`, text);
  return events;
}

/** Each page has its own transaction, so none stays open while S3 is slow. */
async function* pagesOf(database: Database, table: string): AsyncGenerator<string[]> {
  let after: unknown[] = [];
  for (;;) {
    const where = after.length === 0 ? '' : `WHERE (${KEY}) > ($1, $2, $3, $4, $5, $6)`;
    const text = `SELECT event, lock, slot, number, place, cluster, time::text AS at FROM ${table} ${where}
      ORDER BY ${KEY} LIMIT ${PAGE}`;
    const query = { text, values: after, rowMode: 'array' } as const;
    const { rows } = await database.transaction((client) => client.query<[string, ...unknown[]]>(query));
    yield rows.map(([event]) => event);
    if (rows.length < PAGE) return;
    after = rows.at(-1)!.slice(1);
  }
}

export function manifestsOf(day: string): string {
  return `${day}/manifest-`;
}

export function hashOf(bytes: Uint8Array): string {
  return createHash('sha256').update(bytes).digest('hex');
}
