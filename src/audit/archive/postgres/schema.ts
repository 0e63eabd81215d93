/**
 * The tables of the archive in PostgreSQL, all in a schema of their own. Each change is a
 * migration: add one at the end, and never change one that was released.
 */
import type { ClientBase } from 'pg';
import { ConfigError } from '../../../platform/config/error.ts';

export const SCHEMA = 'holdfast_audit';
export const EVENTS = `${SCHEMA}.events`;

/**
 * The primary key is ordered for querying a lock's history. Its leading columns select a lock, or a slot's
 * events that have no lock. `time` is included because it is the partition key.
 */
const CREATE_EVENTS = `
  CREATE TABLE ${EVENTS} (
    time timestamptz NOT NULL,
    cluster text COLLATE "C" NOT NULL,
    slot integer NOT NULL,
    number bigint NOT NULL,
    place integer NOT NULL,
    kind text COLLATE "C" NOT NULL,
    namespace text COLLATE "C",
    lock text COLLATE "C" NOT NULL,
    principal text COLLATE "C",
    forced_by text COLLATE "C",
    event text NOT NULL,
    PRIMARY KEY (lock, slot, number, place, cluster, time)
  ) PARTITION BY RANGE (time);
  CREATE INDEX events_principal ON ${EVENTS} (principal, time) WHERE principal IS NOT NULL;
  CREATE INDEX events_forced_by ON ${EVENTS} (forced_by, time) WHERE forced_by IS NOT NULL;
  COMMENT ON COLUMN ${EVENTS}.lock IS 'empty for events without a lock';
  COMMENT ON COLUMN ${EVENTS}.event IS 'the whole event, as JSON';
  CREATE TABLE ${SCHEMA}.restored (day date PRIMARY KEY, until timestamptz NOT NULL);
  COMMENT ON TABLE ${SCHEMA}.restored IS 'days that were brought back from S3, and how long they stay';`;

const CREATE_ARCHIVING = `
  CREATE TABLE ${SCHEMA}.removed (day date PRIMARY KEY);
  COMMENT ON TABLE ${SCHEMA}.removed IS 'days that were dropped: a table of such a day has late events only';
  CREATE TABLE ${SCHEMA}.archiver (id boolean PRIMARY KEY, sink uuid NOT NULL, until timestamptz NOT NULL);
  COMMENT ON TABLE ${SCHEMA}.archiver IS 'the lease of the sink that archives old days';
  CREATE TABLE ${SCHEMA}.progress (partition integer PRIMARY KEY, until timestamptz NOT NULL);
  COMMENT ON TABLE ${SCHEMA}.progress IS 'up to which time the events of each Kafka partition are stored';`;

const CREATE_RETENTION = `
  CREATE TABLE IF NOT EXISTS ${SCHEMA}.kept (day date PRIMARY KEY, left_ms bigint NOT NULL, counted_at timestamptz NOT NULL);
  COMMENT ON TABLE ${SCHEMA}.kept IS 'for how long sinks must still run before each day may leave';
  CREATE TABLE IF NOT EXISTS ${SCHEMA}.removed_slots (
    cluster text COLLATE "C", slot integer, number bigint NOT NULL, day date NOT NULL, PRIMARY KEY (cluster, slot));
  COMMENT ON TABLE ${SCHEMA}.removed_slots IS 'the last event of each slot that was dropped, and its day';`;

const MIGRATIONS: readonly { readonly id: string; readonly up: string }[] = [
  { id: '1_events', up: CREATE_EVENTS },
  { id: '2_archiving', up: CREATE_ARCHIVING },
  { id: '3_retention', up: CREATE_RETENTION },
];

/** The first versions created this table with node-pg-migrate, so it has that library's columns. */
const CREATE_MIGRATIONS = `
  CREATE TABLE ${SCHEMA}.migrations (id serial PRIMARY KEY, name varchar(255) NOT NULL, run_on timestamp NOT NULL)`;

/**
 * Brings the tables up to date. Safe to run concurrently. Must be called in a transaction. Migration
 * libraries hold a session lock instead, which a pooler in transaction mode never releases.
 *
 * @throws ConfigError if the database cannot store every event
 */
export async function migrate(client: ClientBase): Promise<void> {
  const { rows } = await client.query<{ encoding: string }>(
    `SELECT current_setting('server_encoding') AS encoding`,
  );
  if (rows[0].encoding !== 'UTF8')
    throw new ConfigError(
      `the encoding of the PostgreSQL database is ${rows[0].encoding}; allowed: UTF8, as in CREATE DATABASE audit ENCODING 'UTF8' TEMPLATE template0`,
    );
  await lockSchema(client);
  // CREATE SCHEMA IF NOT EXISTS needs the permission to create one even if it exists.
  const schemas = await client.query('SELECT FROM pg_namespace WHERE nspname = $1', [SCHEMA]);
  if (schemas.rowCount === 0) await client.query(`CREATE SCHEMA ${SCHEMA}`);
  if (!(await hasTable(client, 'migrations'))) await client.query(CREATE_MIGRATIONS);
  const applied = await client.query<{ name: string }>(`SELECT name FROM ${SCHEMA}.migrations`);
  for (const { id, up } of MIGRATIONS) {
    if (applied.rows.some(({ name }) => name === id)) continue;
    await client.query(up);
    await client.query(`INSERT INTO ${SCHEMA}.migrations (name, run_on) VALUES ($1, localtimestamp)`, [id]);
  }
}

/** Blocks other processes from creating tables until the transaction ends. */
export async function lockSchema(client: ClientBase): Promise<void> {
  await client.query(`SELECT pg_advisory_xact_lock(hashtext('${SCHEMA}'))`);
}

export async function hasTable(client: ClientBase, name: string): Promise<boolean> {
  const { rowCount } = await client.query(
    `SELECT FROM pg_class WHERE relnamespace = to_regnamespace('${SCHEMA}') AND relname = $1`,
    [name],
  );
  return rowCount === 1;
}
