/** Queries to the archive in PostgreSQL. They return events as JSON, newest first. */
import { LIMITS } from '../../../platform/limits.ts';
import type { AuditEvent } from '../../event.ts';
import { begin, type Database, withPermissions } from './database.ts';
import { DAY_MS, dayOf, oldestDay, tableOf } from './days.ts';
import { EVENTS, SCHEMA } from './schema.ts';

export interface Range {
  /** Undefined means `default`. */
  readonly namespace: string | undefined;
  /** Undefined means all clusters. */
  readonly cluster?: string | undefined;
  /** Inclusive bounds, in the time format of events. */
  readonly from: string | undefined;
  readonly to: string | undefined;
  /** The highest number of an event, for a lock in one location. */
  readonly lastNumber?: number | undefined;
}

/** Where a cluster keeps a lock. The slot never changes, but each cluster has its own. */
export interface Location {
  readonly cluster: string;
  readonly slot: number;
}

/** The times of a cluster's first and last stored events. */
export interface Span {
  readonly cluster: string;
  readonly first: string;
  readonly last: string;
}

const PAGE = 1_000;
const SLACK = `interval '${LIMITS.sinkProgressSlackMs} milliseconds'`;
const IN_RANGE = `time >= coalesce($2::timestamptz, '-infinity') AND time <= coalesce($3::timestamptz, 'infinity')`;
const OF_NAMESPACE = 'namespace IS NOT DISTINCT FROM $1';

/**
 * The planner doesn't know that a caller may stop after a few events, so it would read and sort all of them. With
 * this, it merges the branches of a union in the order of their indexes, if each branch has that order too.
 * A sort that it can't avoid then looks so expensive that it would be compiled first.
 */
const IN_INDEX_ORDER = 'SET LOCAL enable_sort = off; SET LOCAL jit = off';
const BY_NUMBER = 'ORDER BY number DESC, place DESC';
const BY_TIME = 'ORDER BY time DESC, number DESC, place DESC';

/** Gaps and moves concern every lock of their slot. */
const OF_LOCK = `
  (SELECT event, number, place FROM ${EVENTS}
    WHERE lock = $4 AND slot = $5 AND cluster = $6 AND number <= $7 AND ${OF_NAMESPACE} AND ${IN_RANGE}
    ${BY_NUMBER})
  UNION ALL
  (SELECT event, number, place FROM ${EVENTS}
    WHERE lock = '' AND slot = $5 AND cluster = $6 AND number <= $7 AND kind IN ('gap', 'moved') AND ${IN_RANGE}
    ${BY_NUMBER})
  ${BY_NUMBER}`;

/** Merges the clusters by time. Clocks differ, so an event counts as no earlier than its predecessors. */
const OF_LOCK_IN_CLUSTERS = `
  SELECT event FROM ${EVENTS} JOIN unnest($5::integer[], $6::text[]) AS location (slot, cluster) USING (slot, cluster)
  WHERE (lock = $4 AND ${OF_NAMESPACE} OR lock = '' AND kind IN ('gap', 'moved')) AND ${IN_RANGE}
  ORDER BY max(time) OVER (PARTITION BY cluster ORDER BY number, place) DESC, cluster, number DESC, place DESC`;

const IN_SCOPE = `${OF_NAMESPACE} AND ${IN_RANGE} AND ($5::text IS NULL OR cluster = $5)`;
const OF_PRINCIPAL = `
  (SELECT event, time, number, place FROM ${EVENTS} WHERE principal = $4 AND ${IN_SCOPE} ${BY_TIME})
  UNION ALL
  (SELECT event, time, number, place FROM ${EVENTS}
    WHERE forced_by = $4 AND principal IS DISTINCT FROM $4 AND ${IN_SCOPE} ${BY_TIME})
  ${BY_TIME}`;

/** Steps from cluster to cluster in the index, where GROUP BY would read every event. The last row is null. */
const CLUSTERS = `
  clusters (id) AS (
    SELECT min(cluster) FROM ${EVENTS}
    UNION ALL
    SELECT (SELECT min(cluster) FROM ${EVENTS} WHERE cluster > id) FROM clusters WHERE id IS NOT NULL
  )`;

/** Steps through the name's slots in the same way, and reads only its last event in each slot and cluster. */
const LOCATIONS = `
  WITH RECURSIVE ${CLUSTERS}, slots (id) AS (
    SELECT min(slot) FROM ${EVENTS} WHERE lock = $2
    UNION ALL
    SELECT (SELECT min(slot) FROM ${EVENTS} WHERE lock = $2 AND slot > id) FROM slots WHERE id IS NOT NULL
  )
  SELECT slots.id AS slot, clusters.id AS cluster FROM slots, clusters, LATERAL (
    SELECT time FROM ${EVENTS} WHERE lock = $2 AND slot = slots.id AND cluster = clusters.id AND ${OF_NAMESPACE}
    ORDER BY number DESC, place DESC LIMIT 1) AS last
  WHERE $3::text IS NULL OR clusters.id = $3
  ORDER BY last.time DESC, clusters.id`;

/** An event from the future doesn't show that its cluster still runs. */
const SPANS = `
  WITH RECURSIVE ${CLUSTERS}
  SELECT id, first, coalesce(last, first) AS last FROM clusters,
    LATERAL (SELECT min(time) AS first FROM ${EVENTS} WHERE cluster = id) AS earliest,
    LATERAL (SELECT max(time) AS last FROM ${EVENTS} WHERE cluster = id AND time <= now() + ${SLACK}) AS latest
  WHERE id IS NOT NULL`;

/** @param known the lock's locations, if the caller has already selected them */
export async function* eventsOfLock(
  database: Database,
  lock: string,
  range: Range,
  known?: readonly Location[],
): AsyncGenerator<string> {
  const locations = known ?? (await locate(database, lock, range));
  const { lastNumber = Number.MAX_SAFE_INTEGER } = range;
  const slots = locations.map(({ slot }) => slot);
  const clusters = locations.map(({ cluster }) => cluster);
  // The index of a lock's events isn't ordered by time, so it can't tell where a range begins.
  const settings = range.from === undefined ? IN_INDEX_ORDER : '';
  if (locations.length === 1)
    yield* read(database, OF_LOCK, range, [lock, slots[0], clusters[0], lastNumber], settings);
  else if (locations.length > 1) yield* read(database, OF_LOCK_IN_CLUSTERS, range, [lock, slots, clusters]);
}

export async function spansOfClusters(database: Database): Promise<Span[]> {
  const rows = await allRows<{ id: string; first: Date; last: Date }>(database, SPANS, []);
  return rows.map(({ id, first, last }) => ({
    cluster: id,
    first: first.toISOString(),
    last: last.toISOString(),
  }));
}

export function eventsOfPrincipal(
  database: Database,
  principal: string,
  range: Range,
): AsyncGenerator<string> {
  return read(database, OF_PRINCIPAL, range, [principal, range.cluster], IN_INDEX_ORDER);
}

/** An event and the columns that queries select it by. */
export interface StoredEvent {
  readonly slot: number;
  /** `pg` returns 64-bit integers as strings. */
  readonly number: string;
  readonly place: number;
  readonly time: Date;
  readonly kind: string;
  readonly namespace: string | null;
  readonly lock: string;
  readonly principal: string | null;
  readonly forced_by: string | null;
  readonly event: string;
}

/** All events of a cluster from `day` on, ordered by slot and then by position in the chain. */
export function eventsOfCluster(
  database: Database,
  cluster: string,
  day: string,
): AsyncGenerator<StoredEvent> {
  const query = `
    SELECT slot, number, place, time, kind, namespace, lock, principal, forced_by, event FROM ${EVENTS}
    WHERE cluster = $1 AND time >= $2::timestamptz ORDER BY slot, number, place`;
  return rowsOf<StoredEvent>(database, query, [cluster, `${day}T00:00:00Z`]);
}

/**
 * Returns the first of the consecutive complete days in PostgreSQL that end with `day`, or undefined if `day`
 * itself is incomplete.
 */
export async function firstCompleteDay(
  database: Database,
  day: string,
  now: number,
): Promise<string | undefined> {
  const tables = await tablesOf(database);
  const removed = tables.has('removed')
    ? await allRows<{ day: string }>(database, `SELECT day::text FROM ${SCHEMA}.removed`, [])
    : [];
  const isComplete = (one: string): boolean =>
    (one >= oldestDay(now) || tables.has(tableOf(one))) && !removed.some((row) => row.day === one);
  let first: string | undefined;
  const today = dayOf(now);
  for (let one = day < today ? day : today; isComplete(one); one = dayOf(Date.parse(one) - DAY_MS))
    first = one;
  return first;
}

/**
 * Whether a sink may not yet have stored all events up to `time`. Progress beyond the present was recorded by wrong
 * clocks, and proves nothing. false if no sink has recorded its progress.
 */
export async function isBehind(database: Database, time: string): Promise<boolean> {
  if (!(await tablesOf(database)).has('progress')) return false;
  const query = `SELECT FROM ${SCHEMA}.progress
    WHERE until < $1::timestamptz - ${SLACK} OR until > now() + ${SLACK}`;
  return (await allRows(database, query, [time])).length > 0;
}

/** The number and the day of the last event of the lock's slot that has left PostgreSQL, unless it is back. */
export async function lastRemoved(
  database: Database,
  { cluster, slot }: Location,
): Promise<{ number: number; day: string } | undefined> {
  const tables = await tablesOf(database);
  if (!tables.has('removed_slots') || !tables.has('removed')) return undefined;
  const query = `SELECT number::float8, day::text FROM ${SCHEMA}.removed_slots JOIN ${SCHEMA}.removed USING (day)
    WHERE cluster = $1 AND slot = $2`;
  return (await allRows<{ number: number; day: string }>(database, query, [cluster, slot])).at(0);
}

/** A role that was granted SELECT before an upgrade cannot read the tables that came with it. */
async function tablesOf(database: Database): Promise<Set<string>> {
  const query = `
    SELECT relname AS name FROM pg_class WHERE relnamespace = to_regnamespace('${SCHEMA}') AND relkind = 'r'
      AND (relispartition OR has_table_privilege(oid, 'SELECT'))`;
  return new Set((await allRows<{ name: string }>(database, query, [])).map(({ name }) => name));
}

/** Whether the very first event of the lock's slot is stored, on `day` or later. */
export async function beginsSince(database: Database, location: Location, day: string): Promise<boolean> {
  const query = `SELECT event FROM ${EVENTS} WHERE slot = $1 AND cluster = $2 AND time >= $3::timestamptz
    ORDER BY time, number, place LIMIT 1`;
  const rows = await allRows<{ event: string }>(database, query, [location.slot, location.cluster, day]);
  return rows.length === 1 && (JSON.parse(rows[0].event) as AuditEvent).previous === undefined;
}

/** Finds the clusters that have events of the lock at any time, the most recent one first. */
export function locate(database: Database, lock: string, { namespace, cluster }: Range): Promise<Location[]> {
  return allRows<Location>(database, LOCATIONS, [namespace, lock, cluster], IN_INDEX_ORDER);
}

async function allRows<Row extends object>(
  database: Database,
  query: string,
  values: readonly unknown[],
  settings = '',
): Promise<Row[]> {
  const rows: Row[] = [];
  for await (const row of rowsOf<Row>(database, query, values, settings)) rows.push(row);
  return rows;
}

async function* read(
  database: Database,
  query: string,
  { namespace, from, to }: Range,
  about: readonly unknown[],
  settings = '',
): AsyncGenerator<string> {
  const values = [namespace, from, to, ...about];
  for await (const { event } of rowsOf<{ event: string }>(database, query, values, settings)) yield event;
}

/** Fetches pages lazily, as the caller consumes rows. */
async function* rowsOf<Row extends object>(
  database: Database,
  query: string,
  values: readonly unknown[],
  settings = '',
): AsyncGenerator<Row> {
  const client = await database.borrow();
  try {
    // No timeout, because a user is waiting for the query and can interrupt it.
    await client.query(`${begin('READ ONLY', 0)}; ${settings}`);
    await client.query(`DECLARE found NO SCROLL CURSOR FOR ${query}`, [...values]);
    for (;;) {
      const { rows } = await client.query<Row>(`FETCH ${PAGE} FROM found`);
      yield* rows;
      if (rows.length < PAGE) return;
    }
  } catch (error) {
    throw withPermissions(error);
  } finally {
    // A pooler would close its server connection if this connection ended inside a transaction.
    const failure = await client.query('ROLLBACK').then(
      () => false,
      () => true,
    );
    client.release(failure);
  }
}
