/**
 * The archive against PostgreSQL and S3 servers with realistic configurations and failures. It needs no
 * Kafka.
 */
import type { ServerResponse } from 'node:http';
import * as fc from 'fast-check';
import { Client } from 'pg';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it, vi } from 'vitest';
import { Database, daysOf, isBadValue } from '../../../src/audit/archive/postgres/database.ts';
import { DAY_MS, dayOf, tableOf } from '../../../src/audit/archive/postgres/days.ts';
import { Objects } from '../../../src/audit/archive/s3/objects.ts';
import { OldDays } from '../../../src/audit/archive/s3/old-days.ts';
import {
  eventsOfCluster,
  eventsOfLock,
  firstCompleteDay,
  isBehind,
} from '../../../src/audit/archive/postgres/queries.ts';
import { type OldDaysPolicy, Retention } from '../../../src/audit/archive/postgres/retention.ts';
import { storedUntil, storeProgress } from '../../../src/audit/archive/progress.ts';
import { runSink } from '../../../src/audit/archive/sink.ts';
import { systemClock } from '../../../src/platform/clock.ts';
import { restoreDay } from '../../../src/audit/archive/s3/restore.ts';
import { SinkHealth, type SinkRun } from '../../../src/audit/archive/retries.ts';
import { type ArchivedEvent, readArchived } from '../../../src/audit/archive/postgres/rows.ts';
import type { AuditEvent } from '../../../src/audit/event.ts';
import { freePorts } from '../../../src/cli/dev/servers/ports.ts';
import type { PostgresServer } from '../../../src/cli/dev/servers/postgres.ts';
import { parseS3Location } from '../../../src/platform/config/urls/s3-url.ts';
import { holdfast } from '../../cli/command.ts';
import { temporaryFolder } from '../../../harness/servers/holdfast.ts';
import { providePgbouncer, startPgbouncer } from '../../../harness/servers/programs/pgbouncer.ts';
import { postgresMissing } from '../../servers/missing/postgres.ts';
import { startPostgres } from '../../../harness/servers/postgres.ts';
import { type S3Server, startS3 } from '../../../harness/servers/s3.ts';
import { useCredentials } from './s3-credentials.ts';
import { S3Proxy } from './s3-proxy.ts';
import { until } from '../../../harness/patience.ts';

const WAIT = { timeout: 100_000, interval: 20 };
const NOW = Date.now();
const timeOf = (daysAgo: number): string => `${dayOf(NOW - daysAgo * DAY_MS)}T00:00:00.000Z`;
const OLD_DAY = timeOf(9).slice(0, 10);

function eventAt(daysAgo: number, number: number, more: Partial<AuditEvent> = {}): ArchivedEvent {
  const place = { id: `c/7/${number}/0`, time: timeOf(daysAgo), slot: 7, number, place: 0 };
  return readArchived(
    JSON.stringify({ version: 1, ...place, event: 'granted', lock: 'a', fencingToken: number, ...more }),
  )!;
}

function rejectWith(response: ServerResponse, status: number, code: string): true {
  response.req.resume();
  response.writeHead(status).end(`<Error><Code>${code}</Code><Message>${code}</Message></Error>`);
  return true;
}

describe.skipIf(postgresMissing)('the archive', () => {
  let folder: Awaited<ReturnType<typeof temporaryFolder>>;
  let postgres: PostgresServer;
  let s3: S3Server;
  let proxy: S3Proxy;
  /** Each test has a database and a folder in S3 with this name. */
  let name = 'test';
  let url: string;
  let database: Database;
  let run: SinkRun;
  let logged: string[];
  const opened: (() => Promise<void>)[] = [];

  beforeAll(async () => {
    folder = await temporaryFolder();
    [postgres, s3] = await Promise.all([startPostgres(folder.path, ['fsync=off']), startS3(folder.path)]);
    await s3.createBucket('audit');
    proxy = await S3Proxy.start(s3.client.endpoint);
    useCredentials(s3);
  });
  afterAll(async () => {
    vi.unstubAllEnvs();
    proxy?.stop();
    await Promise.all([postgres?.stop(), s3?.stop()]);
    await folder.remove();
  });
  beforeEach(async () => {
    name += 'x';
    await (await connect(postgres.url)).query(`CREATE DATABASE ${name}`);
    url = postgres.url.replace(/postgres$/, name);
    database = open(url);
    logged = [];
    run = {
      report: (_, message) => logged.push(message),
      stop: new AbortController().signal,
      health: new SinkHealth(),
    };
    proxy.intercept = undefined;
  });
  afterEach(async () => {
    for (const close of opened.splice(0).reverse()) await close();
  });

  async function connect(to: string): Promise<Client> {
    const client = new Client({ connectionString: to });
    await client.connect();
    opened.push(() => client.end());
    return client;
  }

  function open(to: string): Database {
    const one = new Database(to);
    opened.push(() => one.close());
    return one;
  }

  const objectsOf = (storageClass?: string, requestMs = 60_000): Objects =>
    new Objects(parseS3Location(`s3://audit/${name}`, proxy.url, storageClass), { ...run, requestMs });

  async function numbersIn(from: Database): Promise<number[]> {
    const numbers: number[] = [];
    for await (const text of eventsOfLock(from, 'a', {
      namespace: undefined,
      from: undefined,
      to: undefined,
    }))
      numbers.push((JSON.parse(text) as AuditEvent).number);
    return numbers;
  }

  async function archive(oldDays: OldDays): Promise<void> {
    // On a busy machine the lock for the drop can time out. A sink retries too.
    await until(() => oldDays.archive(), { ...WAIT, failFast: true });
  }

  /** Inserts both ways, archives more than one page, restores and queries. */
  async function useEverything(one: Database): Promise<void> {
    const old = Array.from({ length: 5_100 }, (_, i) => eventAt(9, i + 1, { lock: 'Łukasz' }));
    await one.insert(old);
    await one.insert([eventAt(0, 6_000)]);
    await one.insert([eventAt(0, 6_000), eventAt(0, 6_001)]);
    await archive(new OldDays(one, objectsOf(), run));
    expect(await restoreDay(one, objectsOf(), OLD_DAY)).toBe(old.length);
    expect(await numbersIn(one)).toEqual([6_001, 6_000]);
    for await (const { time, lock } of eventsOfCluster(one, 'c', OLD_DAY)) {
      expect([time.toISOString(), lock]).toEqual([timeOf(9), 'Łukasz']);
      break;
    }
  }

  it('works behind PgBouncer in transaction mode, and leaves nothing in its sessions', async ({ skip }) => {
    const program = await providePgbouncer().catch((error: Error) => {
      if (process.env['CI'] === 'true') throw error;
      return skip(`no PgBouncer: ${error.message}`);
    });
    const pooler = await startPgbouncer(program, folder.path, postgres.port);
    opened.push(pooler.stop);
    const pooled = url.replace(String(postgres.port), String(pooler.port));
    await Promise.all([1, 2, 3].map(() => open(pooled).insert([eventAt(0, 6_000)])));
    await useEverything(open(pooled));
    const { rows } = await (
      await connect(pooled)
    ).query(
      `SELECT name FROM pg_settings WHERE source = 'session' AND name <> 'application_name'
       UNION ALL SELECT name FROM pg_prepared_statements
       UNION ALL SELECT locktype FROM pg_locks WHERE locktype = 'advisory'`,
    );
    expect(rows).toEqual([]);
  });

  it('works with any session defaults', async () => {
    const admin = await connect(url);
    for (const setting of [
      `DateStyle = 'SQL, DMY'`,
      `TimeZone = 'Asia/Kolkata'`,
      `client_encoding = 'LATIN1'`,
      `search_path = ''`,
      `default_transaction_isolation = 'serializable'`,
      'default_transaction_read_only = on',
      'synchronous_commit = off',
      'lock_timeout = 1',
      'idle_in_transaction_session_timeout = 1',
      `statement_timeout = '50s'`,
    ])
      await admin.query(`ALTER DATABASE ${name} SET ${setting}`);
    await Promise.all([1, 2, 3].map(() => open(url).insert([eventAt(0, 6_000)])));
    await useEverything(database);
    const { rows } = await database.transaction((client) =>
      client.query(
        `SELECT current_setting('synchronous_commit') AS sync, current_setting('statement_timeout') AS ms`,
      ),
    );
    expect(rows).toEqual([{ sync: 'on', ms: '30s' }]);
  });

  it('stores and responds beside pg_dump, and drops an old day after it', async () => {
    await database.insert([eventAt(9, 1)]);
    const dump = await connect(url);
    await dump.query('BEGIN; LOCK TABLE holdfast_audit.events IN ACCESS SHARE MODE');
    await database.insert([eventAt(0, 2)]);
    const oldDays = new OldDays(database, objectsOf(), run);
    expect(await oldDays.archive()).toBe(false);
    expect([await numbersIn(database), run.health.overdueDays]).toEqual([[2, 1], 1]);
    expect(logged).toEqual([expect.stringContaining('pg_dump')]);
    await dump.query('COMMIT');
    await archive(oldDays);
    expect([await numbersIn(database), run.health.overdueDays]).toEqual([[2], 0]);
  });

  it('rejects a database that is not in UTF-8 when the sink starts', async () => {
    await (await connect(url)).query(`CREATE DATABASE latin ENCODING 'LATIN1' TEMPLATE template0`);
    const [port] = await freePorts(1);
    const args = ['audit', 'sink', '--kafka', `127.0.0.1:${port}`, '--postgres', url.replace(name, 'latin')];
    expect(await holdfast(args, folder.path)).toMatchObject({
      code: 78,
      stderr: expect.stringContaining('is LATIN1; allowed: UTF8'),
    });
  });

  it('names the missing permission, and needs no more than a schema of its own', async () => {
    const admin = await connect(url);
    await admin.query('CREATE ROLE sink LOGIN');
    const limited = open(url.replace('postgres@', 'sink@'));
    await expect(limited.prepare()).rejects.toThrow(/permission denied.*CREATE on the database/);
    await admin.query('CREATE SCHEMA holdfast_audit AUTHORIZATION sink');
    await useEverything(limited);
  });

  it('gives up a transaction that hangs', async () => {
    await expect(database.transaction(() => new Promise(() => {}), 50)).rejects.toThrow(
      /took more than 50 ms|timeout/,
    );
    await database.prepare();
  });

  it('distinguishes an event that can never be stored from a server that stores nothing', async () => {
    const lock = Buffer.from(crypto.getRandomValues(new Uint8Array(4_000))).toString('hex');
    expect(await database.insert([eventAt(0, 1, { lock })]).catch(isBadValue)).toBe(true);
    const wraparound = `DO $$ BEGIN RAISE 'database is not accepting commands' USING ERRCODE = '54000'; END $$`;
    expect(await database.transaction((client) => client.query(wraparound)).catch(isBadValue)).toBe(false);
  });

  it('continues with the tables of the previous version', async () => {
    await database.insert([eventAt(9, 1)]);
    await (
      await connect(url)
    ).query(
      `SET search_path = holdfast_audit;
       DROP TABLE removed, archiver, progress, kept, removed_slots; DELETE FROM migrations WHERE name <> '1_events';
       ALTER TABLE events DETACH PARTITION ${tableOf(OLD_DAY)};
       ALTER TABLE ${tableOf(OLD_DAY)} RENAME TO ${tableOf(OLD_DAY).replace('events', 'leaving')}`,
    );
    const upgraded = open(url);
    await upgraded.prepare();
    await archive(new OldDays(upgraded, objectsOf(), run));
    expect(await restoreDay(upgraded, objectsOf(), OLD_DAY)).toBe(1);
  });

  it('keeps a day queryable until S3 has all of it, also events that come during the export', async () => {
    await database.insert([eventAt(9, 2)]);
    const oldDays = new OldDays(database, objectsOf(), run);
    proxy.intercept = (_, response) => rejectWith(response, 403, 'AccessDenied');
    await expect(oldDays.archive()).rejects.toThrow('the permission s3:GetObject and s3:ListBucket');
    proxy.intercept = ({ method }, response) => method === 'PUT' && rejectWith(response, 403, 'AccessDenied');
    await expect(oldDays.archive()).rejects.toThrow('the permission s3:PutObject');
    expect(await numbersIn(database)).toEqual([2]);
    proxy.intercept = async () => {
      await database.insert([eventAt(9, 1)]);
      return false;
    };
    expect(await oldDays.archive()).toBe(false);
    expect(await numbersIn(database)).toEqual([2, 1]);
    await archive(oldDays);
    expect(await numbersIn(database)).toEqual([]);
    expect(await restoreDay(database, objectsOf(), OLD_DAY)).toBe(2);
  });

  it('deletes days without an archive only under a retention that was set, and by that one', async () => {
    await database.insert([eventAt(400, 1), eventAt(40, 2), eventAt(9, 3), eventAt(3, 4)]);
    await archive(new OldDays(database, undefined, run));
    expect([await numbersIn(database), run.health.overdueDays]).toEqual([[4, 3, 2, 1], 0]);
    await archive(new OldDays(database, undefined, run, new Retention(database, 30)));
    expect(await numbersIn(database)).toEqual([4, 3]);
  });

  it('leaves old days to the sink that has the lease, until that expires', async () => {
    await database.insert([eventAt(9, 1)]);
    const admin = await connect(url);
    await admin.query(`INSERT INTO holdfast_audit.archiver VALUES (true, gen_random_uuid(), 'infinity')`);
    const oldDays = new OldDays(database, undefined, run, new Retention(database, 7));
    expect(await oldDays.archive()).toBe(false);
    await admin.query('UPDATE holdfast_audit.archiver SET until = now()');
    await archive(oldDays);
    expect(await numbersIn(database)).toEqual([]);
  });

  it('uses the configured storage class, or else one that the server supports', async () => {
    const classes: unknown[] = [];
    proxy.intercept = ({ method, headers }, response) => {
      if (method !== 'PUT') return false;
      classes.push(headers['x-amz-storage-class']);
      return classes.at(-1) === 'GLACIER' && rejectWith(response, 400, 'InvalidStorageClass');
    };
    const body = Buffer.from('events');
    await expect(objectsOf('GLACIER').putCold('a', body)).rejects.toThrow('set --s3-storage-class');
    await objectsOf('REDUCED_REDUNDANCY').putCold('b', body);
    const objects = objectsOf();
    for (const object of ['c', 'd']) await objects.putCold(object, body);
    expect(classes).toEqual(['GLACIER', 'REDUCED_REDUNDANCY', 'GLACIER', 'STANDARD', 'STANDARD']);
    expect(logged).toEqual([expect.stringContaining('using STANDARD')]);
  });

  it('reads an object back from a server that keeps no checksums', async () => {
    let stored = 'evenXs';
    proxy.intercept = (request, response) => {
      request.resume();
      response.writeHead(200, { 'content-length': stored.length }).end(stored);
      return true;
    };
    await expect(objectsOf().put('a', Buffer.from('events'))).rejects.toThrow(
      'does not confirm the checksum',
    );
    stored = 'events';
    await objectsOf().put('a', Buffer.from('events'));
  });

  it('gives up a request to S3 whose response never begins or never ends, or when the sink stops', async () => {
    proxy.intercept = ({ method }, response) => {
      if (method === 'GET') response.writeHead(200, { 'content-length': 10 }).write('half');
      return true;
    };
    await expect(objectsOf(undefined, 200).put('a', Buffer.of(1))).rejects.toThrow('timed out after 200 ms');
    await expect(objectsOf(undefined, 200).get('a')).rejects.toThrow('timed out after 200 ms');
    const stop = new AbortController();
    run = { ...run, stop: stop.signal };
    const getting = objectsOf().get('a');
    stop.abort();
    await expect(getting).rejects.toThrow('aborted');
  });

  it('keeps apart the trails of clusters that used the same names', async () => {
    let number = 0;
    const of = (cluster: string, daysAgo: number, lock: string, more: Partial<AuditEvent> = {}) => {
      // A name can get the same slot in both clusters.
      const slot = cluster === 'old' || lock === 'lost' ? 7 : 8;
      const claim = { lock, owner: cluster, principal: 'ci', ttlMs: 30_000 };
      return eventAt(daysAgo, ++number, { id: `${cluster}/${slot}/${number}/0`, slot, ...claim, ...more });
    };
    await database.insert([
      of('old', 6, 'reused'),
      of('old', 5, 'reused', { event: 'released', fencingToken: 1 }),
      of('old', 5, 'lost'),
      of('old', 5, 'forgotten'),
    ]);
    number = 0;
    await database.insert([
      of('new', 3, 'reused'),
      of('new', 3, 'lost'),
      of('new', 3, 'both'),
      of('other', 3, 'both'),
    ]);
    const audit = (...args: string[]): ReturnType<typeof holdfast> =>
      holdfast(['audit', ...args, '--postgres', url], folder.path);
    const at = (lock: string, daysAgo: number): string[] => ['history', lock, '--at', timeOf(daysAgo)];
    const cases: [args: string[], code: number, owners: string[], message?: RegExp][] = [
      [at('reused', 2), 0, ['new']],
      [at('reused', 4), 0, []],
      [at('reused', 6), 0, ['old', 'old']],
      [at('lost', 4), 69, [], /ambiguous/],
      [at('lost', 2), 69, ['new'], /ambiguous: the trail of cluster old stops .* --cluster: new, old/],
      [[...at('lost', 2), '--cluster', 'new'], 0, ['new']],
      [at('forgotten', 2), 69, [], /cluster old stops .*fencing token 4/],
      [at('both', 2), 69, ['new', 'other'], /several clusters had granted/],
      [['history', 'reused'], 0, ['old', 'old', 'new']],
      [['who', 'ci', '--cluster', 'other'], 0, ['other']],
      [['who', 'ci', '--cluster', 'odd'], 64, [], /has events of: .new., .old./],
    ];
    await Promise.all(
      cases.map(async ([args, code, owners, message = /^$/]) => {
        const result = await audit(...args);
        const rows = result.stdout.split('\n').filter((line) => line !== '');
        expect
          .soft([result.code, rows.map((row) => row.split('\t')[4])], args.join(' '))
          .toEqual([code, owners]);
        expect.soft(result.stderr, args.join(' ')).toMatch(message);
      }),
    );
  });

  describe('with wall clocks that step', () => {
    /** A sink whose clocks the test sets. */
    function startSink(objects?: Objects, policy: OldDaysPolicy = objects ? 'archive' : 7) {
      const time = { ranMs: 0, wallMs: NOW };
      const clock = { ...systemClock, now: () => time.ranMs, wallMs: () => time.wallMs };
      const retention = new Retention(database, policy, clock);
      const oldDays = new OldDays(database, objects, run, retention);
      const store = async (...events: ArchivedEvent[]): Promise<void> => {
        await retention.keep(daysOf(events));
        await database.insert(events);
      };
      return { time, store, archive: () => archive(oldDays) };
    }

    /** For the countdowns, this looks as if the database's clock had advanced. */
    const advanceDatabase = (days: number): Promise<unknown> =>
      database.transaction((client) =>
        client.query(`UPDATE holdfast_audit.kept SET counted_at = counted_at - $1 * interval '1 day'`, [
          days,
        ]),
      );

    it.each(['with', 'without'])(
      'keeps recent days %s S3 while the clock of the sink is ahead',
      async (s3Use) => {
        await database.insert([eventAt(9, 1), eventAt(6, 2), eventAt(0, 3)]);
        const sink = startSink(s3Use === 'with' ? objectsOf() : undefined);
        sink.time.wallMs += 40 * DAY_MS;
        await sink.archive();
        expect(await numbersIn(database)).toEqual([3, 2]);
        expect(logged).toEqual([s3Use === 'with' ? 'moved a day to S3' : 'dropped a day']);
      },
    );

    it('keeps an event for 7 days of running sinks, whatever its own time and the wall clocks say', async () => {
      const step = fc.record({
        ranDays: fc.integer({ min: 1, max: 3 }),
        databaseStepDays: fc.constantFrom(0, 40),
        sinkStepDays: fc.constantFrom(0, 40, 4_000),
        restarts: fc.boolean(),
      });
      const check = fc.property(fc.array(step, { minLength: 8, maxLength: 8 }), async (steps) => {
        let sinks = [startSink(), startSink()];
        await sinks[0].store(eventAt(0, 1));
        // By all wall clocks, this event is too old from the start.
        await sinks[0].store(eventAt(40, 2));
        let days = 0;
        for (const { ranDays, databaseStepDays, sinkStepDays, restarts } of steps) {
          if (restarts) sinks = [startSink(), startSink()];
          for (const sink of sinks) await sink.archive();
          days += ranDays;
          await advanceDatabase(ranDays + databaseStepDays);
          for (const { time, archive: pass } of sinks) {
            time.ranMs += ranDays * DAY_MS;
            time.wallMs = NOW + sinkStepDays * DAY_MS;
            await pass();
          }
          // In the seventh day's last minute, the real time that the test takes decides.
          if (days !== 7) expect(await numbersIn(database)).toEqual(days > 7 ? [1] : [2, 1]);
        }
      });
      await fc.assert(check, { numRuns: 5, endOnFailure: true });
    });

    it('counts short runs, and shows a day that only waits for more running time', async () => {
      await startSink().store(eventAt(0, 1));
      await startSink().store(eventAt(40, 2));
      logged = [];
      for (let day = 1; day <= 8; day++) {
        expect(await numbersIn(database)).toEqual([2, 1]);
        const sink = startSink();
        await advanceDatabase(2);
        sink.time.ranMs += DAY_MS;
        await sink.archive();
        expect(run.health.overdueDays).toBe(day < 8 ? 1 : 0);
      }
      expect(await numbersIn(database)).toEqual([1]);
      expect(new Set(logged)).toEqual(
        new Set([expect.stringContaining('until sinks have run'), 'dropped a day']),
      );
    });

    it('stores the running time of a sink while it runs, and when it stops', async () => {
      await startSink().store(eventAt(0, 1));
      const admin = await connect(url);
      const leftMs = async (): Promise<number> =>
        (await admin.query('SELECT left_ms::float8 FROM holdfast_audit.kept WHERE day = $1', [dayOf(NOW)]))
          .rows[0].left_ms;
      const counts = vi.spyOn(Retention.prototype, 'countDown');
      opened.push(async () => counts.mockRestore());
      // No pass over the old days, which would count too.
      const passes = vi.spyOn(OldDays.prototype, 'archive').mockResolvedValue(true);
      opened.push(async () => passes.mockRestore());
      const [port] = await freePorts(1);
      const kafka = { brokers: [`127.0.0.1:${port}`], ca: undefined, login: undefined };
      const stop = new AbortController();
      const full = await leftMs();
      const running = runSink(
        { kafka, postgres: url, s3: undefined, metrics: undefined },
        () => {},
        stop.signal,
      );
      await until(async () => (await leftMs()) < full, WAIT);
      counts.mockClear();
      stop.abort();
      await running;
      expect(counts).toHaveBeenCalledOnce();
    });

    it('cannot tell who held a lock whose later events have left for S3, until they are restored', async () => {
      const sink = startSink(objectsOf());
      await sink.store(eventAt(1, 1), eventAt(1, 2, { event: 'released', fencingToken: 1 }));
      await sink.store(eventAt(40, 3));
      await sink.archive();
      const ask = (): ReturnType<typeof holdfast> =>
        holdfast(['audit', 'history', 'a', '--at', timeOf(0), '--postgres', url], folder.path);
      const day = timeOf(40).slice(0, 10);
      expect(await ask()).toMatchObject({
        code: 69,
        stderr: expect.stringContaining(`audit restore ${day}`),
      });
      await restoreDay(database, objectsOf(), day);
      expect(await ask()).toMatchObject({
        code: 69,
        stderr: expect.stringContaining('event 3 has the time'),
      });
    });

    it('knows that a day is gone although the clock of the query is behind', async () => {
      await database.insert([eventAt(9, 1)]);
      await startSink().archive();
      expect(await firstCompleteDay(database, OLD_DAY, NOW - 5 * DAY_MS)).toBeUndefined();
    });

    it('claims no progress because of a clock that is ahead', async () => {
      const record = (until: string): Promise<void> =>
        storeProgress(database, { partitions: 1, storedUntil: new Map([[0, until]]) });
      await record(storedUntil(0, undefined, NOW + 40 * DAY_MS));
      expect([await isBehind(database, timeOf(1)), await isBehind(database, timeOf(-2))]).toEqual([
        false,
        true,
      ]);
      for (const last of [timeOf(2), timeOf(-40), undefined]) {
        await record(storedUntil(5, last, NOW));
        expect([await isBehind(database, timeOf(2)), await isBehind(database, timeOf(1))]).toEqual([
          false,
          true,
        ]);
      }
      await (await connect(url)).query('UPDATE holdfast_audit.progress SET until = $1', [timeOf(-40)]);
      expect(await isBehind(database, timeOf(1))).toBe(true);
    });
  });

  it('finds the holder at a time that thousands of events have followed', async () => {
    const timeAt = (number: number): string => new Date(Date.parse(timeOf(2)) + number * 1_000).toISOString();
    const events = Array.from({ length: 3_000 }, (_, i) =>
      eventAt(2, i + 1, { time: timeAt(i + 1), ...(i % 2 === 1 && { event: 'released', fencingToken: i }) }),
    );
    await database.insert(events);
    const args = ['audit', 'history', 'a', '--at', timeAt(101), '--json', '--postgres', url];
    expect(JSON.parse((await holdfast(args, folder.path)).stdout)).toMatchObject({
      holders: [{ granted: { number: 101 }, ended: { number: 102 } }],
      complete: true,
    });
  });

  it('says when it cannot tell who held a lock', async () => {
    const previous = 'x'.repeat(22);
    await database.insert([
      eventAt(11, 1),
      eventAt(10, 2, { event: 'released', fencingToken: 1, previous }),
      eventAt(9, 3, { previous }),
      eventAt(2, 4, { event: 'queued', fencingToken: undefined, previous }),
      eventAt(2, 1, { id: 'c/8/1/0', slot: 8, lock: 'shared', mode: 'shared' }),
    ]);
    await archive(new OldDays(database, objectsOf(), run));
    await restoreDay(database, objectsOf(), timeOf(11).slice(0, 10));
    // A late event makes a table for a day whose other events are in S3.
    await database.insert([eventAt(10, 1, { id: 'c/9/1/0', slot: 9, lock: 'late' })]);
    const ask = (lock: string, daysAgo: number): ReturnType<typeof holdfast> =>
      holdfast(['audit', 'history', lock, '--at', timeOf(daysAgo), '--postgres', url], folder.path);
    expect(await Promise.all([ask('a', 11), ask('a', 10), ask('a', 1), ask('shared', 1)])).toMatchObject([
      { code: 0, stdout: expect.stringContaining('granted\ta\t1') },
      { code: 69, stdout: '', stderr: expect.stringContaining(`audit restore ${timeOf(10).slice(0, 10)}`) },
      { code: 69, stdout: '', stderr: expect.stringContaining('cannot tell who held') },
      { code: 0, stdout: expect.stringContaining('granted\tshared\t1') },
    ]);
    await (await connect(url)).query('INSERT INTO holdfast_audit.progress VALUES (0, $1)', [timeOf(2)]);
    expect(await Promise.all([ask('shared', 2), ask('shared', 1)])).toMatchObject([
      { code: 0 },
      { code: 69 },
    ]);
  });
});
