/**
 * Decides when a day may leave PostgreSQL. Any wall clock may step: the sink's, the database's, or the one that dated
 * the events. So a day must be too old by the first two, and its countdown in the table `kept` must have ended.
 * Storing an event raises the countdown to the full retention, and running sinks lower it by their monotonic clocks.
 */
import type { ClientBase } from 'pg';
import { type Clock, systemClock } from '../../../platform/clock.ts';
import { LIMITS } from '../../../platform/limits.ts';
import { RunningClock } from '../../../platform/running-time.ts';
import type { Database } from './database.ts';
import { DAY_MS } from './days.ts';
import { EVENTS, SCHEMA } from './schema.ts';

/** While events arrive for a day, a sink raises its countdown this often, and by as much more. */
const RAISE_EVERY_MS = 60_000;

/** How long the day has left by the earlier of the two wall clocks. $2 is the sink's, and $3 the retention in days. */
const WALL_LEFT_MS = `(1000 * extract(epoch FROM
  (day + $3::integer + 1)::timestamptz - least(now(), $2::timestamptz)))::bigint`;

/**
 * Events that are already too old when they arrive were probably dated by a wrong clock, unless the database has no
 * newer ones yet. Then they are Kafka's backlog.
 */
const RAISE = `
  INSERT INTO ${SCHEMA}.kept SELECT day, $3::integer * ${DAY_MS}::bigint + ${RAISE_EVERY_MS}, now() FROM unnest($1::date[]) AS day
  WHERE ${WALL_LEFT_MS} > 0 OR NOT $4 AND EXISTS (
    SELECT FROM ${EVENTS} WHERE time >= (SELECT min(day) FROM ${SCHEMA}.kept WHERE left_ms > 0))
  ON CONFLICT (day) DO UPDATE SET left_ms = greatest(kept.left_ms, excluded.left_ms), counted_at = now()`;

const LEFT_MS_MAX = `($3::integer + 1) * ${DAY_MS}::bigint`;

/**
 * Empty days, and those that older versions stored, begin with what the wall clocks leave them. A countdown of a
 * longer retention is shortened.
 */
const BEGIN_COUNTDOWNS = `
  INSERT INTO ${SCHEMA}.kept SELECT day, greatest(0, least(${WALL_LEFT_MS}, ${LEFT_MS_MAX})), now()
  FROM unnest($1::date[]) AS day
  ON CONFLICT (day) DO UPDATE SET left_ms = ${LEFT_MS_MAX} WHERE kept.left_ms > ${LEFT_MS_MAX}`;

/** `counted_at` keeps several sinks from counting the same time. If its clock steps, $1 still limits the count. */
const COUNT_DOWN = `
  UPDATE ${SCHEMA}.kept SET counted_at = now(),
    left_ms = greatest(0, left_ms - least($1, greatest(0, 1000 * extract(epoch FROM now() - counted_at))))`;

const OVERDUE = `
  SELECT day::text, left_ms::float8 AS "leftMs" FROM ${SCHEMA}.kept WHERE day = ANY ($1::date[]) AND ${WALL_LEFT_MS} <= 0`;

/** S3 gets the days that leave, or they are deleted after this many days. Undefined: they stay. */
export type OldDaysPolicy = 'archive' | number | undefined;

/** How often a sink stores its running time. When another sink starts, the time that is not stored yet is lost. */
const COUNT_DOWN_EVERY_MS = { min: 1_000, max: 5_000 };

export class Retention {
  private readonly database: Database;
  private readonly policy: OldDaysPolicy;
  /** A sink that keeps everything still raises the countdowns, for other sinks and for later settings. */
  private readonly days: number;
  private readonly clock: Clock;
  /** By day, on the monotonic clock. */
  private readonly raisedAt = new Map<string, number>();
  private readonly ran: RunningClock;

  constructor(database: Database, policy: OldDaysPolicy, clock: Clock = systemClock) {
    this.database = database;
    this.policy = policy;
    this.days = typeof policy === 'number' ? policy : LIMITS.archiveDays;
    this.clock = clock;
    this.ran = new RunningClock().startClock(clock.now());
  }

  get countDownEveryMs(): number {
    return this.ran.saveIntervalMs(this.clock.now(), COUNT_DOWN_EVERY_MS);
  }

  /** Call before storing events of these days. */
  async keep(days: Iterable<string>): Promise<void> {
    const now = this.clock.now();
    for (const [day, at] of this.raisedAt) if (now - at >= RAISE_EVERY_MS) this.raisedAt.delete(day);
    const raised = [...days].filter((day) => !this.raisedAt.has(day));
    if (raised.length === 0) return;
    await this.database.prepare();
    // Events that arrive too old need not wait if S3 gets them.
    const values = [raised, this.wallTime(), this.days, this.policy === 'archive'];
    await this.change((client) => client.query(RAISE, values));
    for (const day of raised) this.raisedAt.set(day, now);
  }

  /** Lowers the countdowns by the time that this sink has run since it started, or since the last call. */
  async countDown(): Promise<void> {
    const ranMs = this.ran.advanceClock(this.clock.now());
    await this.change((client) => client.query(COUNT_DOWN, [ranMs]));
  }

  /** Returns those of the days that are too old by the wall clocks, with their countdowns. At 0 a day may leave. */
  async findOverdue(days: readonly string[]): Promise<Map<string, number>> {
    if (this.policy === undefined) return new Map();
    await this.countDown();
    const values = [days, this.wallTime(), this.days];
    const { rows } = await this.change(async (client) => {
      await client.query(BEGIN_COUNTDOWNS, values);
      return client.query<{ day: string; leftMs: number }>(OVERDUE, values);
    });
    return new Map(rows.map(({ day, leftMs }) => [day, leftMs]));
  }

  /** Call in the transaction that drops the day. Returns false if events have raised its countdown meanwhile. */
  async end(client: ClientBase, day: string): Promise<boolean> {
    await lockCountdowns(client);
    const { rowCount } = await client.query(`DELETE FROM ${SCHEMA}.kept WHERE day = $1 AND left_ms = 0`, [
      day,
    ]);
    return rowCount === 1;
  }

  private change<Result>(work: (client: ClientBase) => Promise<Result>): Promise<Result> {
    return this.database.transaction(async (client) => {
      await lockCountdowns(client);
      return work(client);
    });
  }

  private wallTime(): string {
    return new Date(this.clock.wallMs()).toISOString();
  }
}

/** Sinks would otherwise lock the rows in different orders, and deadlock. Readers such as pg_dump aren't blocked. */
async function lockCountdowns(client: ClientBase): Promise<void> {
  await client.query(`LOCK TABLE ${SCHEMA}.kept IN EXCLUSIVE MODE`);
}
