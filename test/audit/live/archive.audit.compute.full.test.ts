/** The audit trail's path from Kafka to PostgreSQL and S3, while the components on that path are killed. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { Client } from 'pg';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Database } from '../../../src/audit/archive/postgres/database.ts';
import { verifySpan } from '../../../src/audit/archive/s3/heads.ts';
import { CopyingChain, type ChainedEvent } from '../../../harness/copying-chain.ts';
import { type AuditEvent, parseEvent } from '../../../src/audit/event.ts';
import { KafkaProducer } from '../../../src/audit/kafka/producer.ts';
import { readSignedHeads, type SignedHeads, signHeads } from '../../../src/audit/signed-heads.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import type { PostgresServer } from '../../../src/cli/dev/servers/postgres.ts';
import { holdfast } from '../../cli/command.ts';
import { ROOT, temporaryFolder } from '../../../harness/servers/holdfast.ts';
import { kafkaMissing } from '../../servers/missing/kafka.ts';
import { TestKafka } from '../../../harness/servers/kafka.ts';
import { postgresMissing } from '../../servers/missing/postgres.ts';
import { startPostgres } from '../../../harness/servers/postgres.ts';
import { type S3Server, startS3 } from '../../../harness/servers/s3.ts';
import { chained, eventOf, textOf } from '../../../harness/servers/audit-events.ts';
import { Entries } from '../entries.ts';
import { S3Proxy } from './s3-proxy.ts';
import { batchOf } from '../entries.ts';
import { until } from '../../../harness/patience.ts';

const PASSWORD = 'only-for-tests';
const WAIT = { timeout: 100_000, interval: 50 };

/** A process of `holdfast audit sink`. */
class Sink {
  output = '';
  readonly process: ChildProcess;

  constructor(folder: string, kafka: string, settings: Readonly<Record<string, string>>) {
    const args = ['audit', 'sink', '--kafka', kafka];
    this.process = spawn(process.execPath, [join(ROOT, 'dist/cli/main.js'), ...args], {
      cwd: folder,
      env: { PATH: process.env['PATH'], ...settings },
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    for (const stream of [this.process.stdout!, this.process.stderr!])
      stream.setEncoding('utf8').on('data', (text: string) => (this.output += text));
  }

  async end(signal: NodeJS.Signals): Promise<number | null> {
    if (this.process.exitCode !== null || this.process.signalCode !== null) return this.process.exitCode;
    this.process.kill(signal);
    await once(this.process, 'exit');
    return this.process.exitCode;
  }
}

function eventAt(time: number, number: number, more: Partial<AuditEvent>): ChainedEvent {
  const event: AuditEvent = {
    version: 1,
    id: `cluster/7/${number}/0`,
    time: new Date(time).toISOString(),
    event: 'granted',
    slot: 7,
    number,
    place: 0,
    ...more,
  };
  return chained(event);
}

describe.skipIf(kafkaMissing || postgresMissing)('the archive of the audit trail', () => {
  let folder: Awaited<ReturnType<typeof temporaryFolder>>;
  let kafka: TestKafka;
  let postgres: PostgresServer;
  let producer: KafkaProducer;
  let s3: S3Server;
  let proxy: S3Proxy;
  let url: string;
  let settings: Readonly<Record<string, string>>;
  let sink: Sink;
  const outputs: string[] = [];

  beforeAll(async () => {
    folder = await temporaryFolder();
    [kafka, postgres, s3] = await Promise.all([
      TestKafka.start(),
      startPostgres(folder.path),
      startS3(folder.path),
    ]);
    await s3.createBucket('audit');
    proxy = await S3Proxy.start(s3.client.endpoint);
    url = postgres.url.replace('postgres@', `postgres:${PASSWORD}@`);
    const { accessKeyId, secretAccessKey } = s3.client.credentials;
    settings = {
      HOLDFAST_POSTGRES: url,
      HOLDFAST_S3: 's3://audit/trail',
      HOLDFAST_S3_ENDPOINT: proxy.url,
      AWS_ACCESS_KEY_ID: accessKeyId,
      AWS_SECRET_ACCESS_KEY: secretAccessKey,
    };
    producer = new KafkaProducer({ brokers: [kafka.address], ca: undefined, login: undefined });
    startSink();
  });
  afterAll(async () => {
    await producer?.close();
    await sink?.end('SIGKILL');
    proxy?.stop();
    await Promise.all([kafka?.stop(), postgres?.stop(), s3?.stop()]);
    await folder.remove();
  });

  function startSink(): void {
    sink = new Sink(folder.path, kafka.address, settings);
    sink.process.once('exit', () => outputs.push(sink.output));
  }

  async function query<Row extends object>(text: string, values: readonly unknown[] = []): Promise<Row[]> {
    const client = new Client({ connectionString: url });
    client.on('error', () => {});
    await client.connect();
    try {
      return (await client.query<Row>(text, [...values])).rows;
    } finally {
      await client.end();
    }
  }

  async function count(): Promise<number> {
    const rows = await query<{ n: string }>('SELECT count(*) AS n FROM holdfast_audit.events');
    return Number(rows[0].n);
  }

  const arrives = (least: number): Promise<void> =>
    until(async () => expect(await count()).toBeGreaterThanOrEqual(least), WAIT);

  it('stores each event once, although the sink and PostgreSQL are killed', async () => {
    const now = Date.now();
    const events = Array.from({ length: 50_000 }, (_, i) =>
      eventAt(now + i, i + 1, { lock: `lock-${i % 100}`, fencingToken: i + 1 }),
    );
    const send = (from: number, to: number): Promise<void> => producer.send(batchOf(events.slice(from, to)));
    await send(0, 10_000);
    const sending = send(10_000, 40_000);
    await arrives(1);
    await sink.end('SIGKILL');
    startSink();
    await sending;
    await arrives(10_001);
    await postgres.kill();
    // Other producers may write to the topic too.
    const strange = ['{', '{"id":"a/b"}', textOf(eventAt(now, 99_999, { lock: 'a\0b' }))];
    await producer.send(batchOf(strange.map((text) => chained(eventOf(events[0]), text))));
    await send(40_000, 49_999);
    await until(() => expect(sink.output).toContain('PostgreSQL failed'), WAIT);
    await postgres.start();
    await arrives(49_999);
    // A new publisher resends some events.
    await send(49_000, 50_000);
    await arrives(50_000);
    const rows = await query<{ event: string }>('SELECT event FROM holdfast_audit.events ORDER BY number');
    expect(rows.map(({ event }) => event)).toEqual(events.map(textOf));
    const leftOut = sink.output.matchAll(/is not an audit event.*?("count":(\d+)|$)/gm);
    expect([...leftOut].reduce((sum, [, , count = 1]) => sum + Number(count), 0)).toBeGreaterThanOrEqual(3);
    expect(parseEvent(rows[0].event)).toEqual(eventOf(events[0]));
  });

  it('reports who held a lock, and what a principal did', async () => {
    const at = Date.now() - 3_600_000;
    const lock = 'deploy';
    const claim = { lock, fencingToken: 9, principal: 'billing' };
    const theirs = [
      eventAt(at, 70_001, claim),
      eventAt(at + 60_000, 70_002, { ...claim, event: 'forced', by: 'ops', why: 'stuck' }),
      eventAt(at + 61_000, 70_003, { lock, fencingToken: 10, principal: 'web' }),
      eventAt(at + 62_000, 70_004, { ...claim, namespace: 'other', fencingToken: 11 }),
      eventAt(at + 63_000, 70_005, { event: 'gap', from: 70_005, why: 'missing' }),
    ];
    await producer.send(batchOf(theirs));
    await arrives(50_005);
    const ask = async (...args: string[]): Promise<unknown> => {
      const ran = await holdfast(['audit', ...args, '--json', '--postgres'], folder.path, {
        HOLDFAST_POSTGRES: url,
      });
      expect(ran).toMatchObject({ code: 0, stderr: '' });
      return JSON.parse(ran.stdout);
    };
    const [granted, forced, next, , gap] = theirs.map(eventOf);
    const [history, holder, who, ops] = await Promise.all([
      ask('history', lock),
      ask('history', lock, '--at', new Date(at + 30_000).toISOString()),
      ask('who', 'billing', '--from', new Date(at).toISOString().slice(0, 10)),
      ask('who', 'ops'),
    ]);
    expect(history).toEqual({ events: [granted, forced, next, gap] });
    expect(holder).toMatchObject({ holders: [{ granted, ended: forced }] });
    expect(who).toEqual({ from: `${granted.time.slice(0, 10)}T00:00:00.000Z`, events: [granted, forced] });
    expect(ops).toEqual({ events: [forced] });
  });

  it('finds events that were edited, removed, reordered or cut off, by the signed heads in S3', async () => {
    const identity = { cluster: 'signed', secret: 'only for tests' };
    const chain = new CopyingChain(identity, new Map());
    const entries = new Entries();
    const sign = async (ago: number): Promise<SignedHeads> => {
      const text = signHeads(identity, chain.takeChanged(), Date.now() - ago * LIMITS.headsSettleMs);
      await producer.sendHeads('signed', text);
      return readSignedHeads(text);
    };
    const first = await sign(4);
    const events = ['uuid:1', 'uuid:2', 'uuid:3', 'uuid:4'].flatMap((token) => {
      entries.rig.run({ kind: 'acquire', name: token, token });
      return chain.add('s0', entries.trail.take(Date.now(), 0)!.slice());
    });
    await producer.send(batchOf(events));
    const span = { first, last: await sign(2) };
    const verify = (...args: string[]): ReturnType<typeof holdfast> =>
      holdfast(['audit', 'verify', '--postgres', '--json', ...args], folder.path, {
        ...settings,
        HOLDFAST_POSTGRES: url,
      });
    const { key } = first;
    await until(async () => {
      const { code, stdout } = await verify('--key', key);
      expect(code).toBe(0);
      expect(JSON.parse(stdout)).toMatchObject({ key, events: 4, problems: [] });
    }, WAIT);
    const keyless = await verify();
    expect([keyless.code, JSON.parse(keyless.stdout).complete]).toEqual([69, false]);
    expect(keyless.stderr).toContain('--key');
    expect(await verify('--key', 'another')).toMatchObject({ code: 66 });

    const [table, where] = ['holdfast_audit.events', `WHERE cluster = 'signed' AND number`];
    const edit = `UPDATE ${table} SET event = replace(event, '"granted"', '"renewed"') ${where}`;
    await query(`CREATE TABLE kept AS SELECT * FROM ${table} ${where} > 0`);
    const database = new Database(url);
    // As if the later signatures had been deleted.
    const inAnHour = Date.now() + 3_600_000;
    expect(await verifySpan(database, { first, last: first }, inAnHour)).toMatchObject({
      events: 0,
      unsigned: 4,
    });
    expect(await verifySpan(database, span, inAnHour)).toMatchObject({ events: 4, unsigned: 0 });
    for (const [change, found] of [
      [`${edit} = 2`, '/3/0 does not follow'],
      [`${edit} = 4`, '/4/0 was changed'],
      [`UPDATE ${table} SET lock = 'hidden' ${where} = 2`, 'the columns of signed/'],
      [`DELETE FROM ${table} ${where} = 1`, 'were changed or removed'],
      [`DELETE FROM ${table} ${where} = 3`, '/4/0 does not follow'],
      [`UPDATE ${table} SET number = 5 - number ${where} IN (2, 3)`, 'is out of order after'],
      [`DELETE FROM ${table} ${where} > 0`, 'all events are missing'],
      [`DELETE FROM ${table} ${where} = 4`, 'events after it are missing'],
    ]) {
      await query(`DELETE FROM ${table} ${where} > 0`);
      await query(`INSERT INTO ${table} SELECT * FROM kept`);
      await query(change);
      const { problems } = await verifySpan(database, span);
      expect(problems.join('\n'), change).toContain(found);
    }
    await database.close();
    expect(await verify()).toMatchObject({ code: 1 });
  });

  it('moves old days to S3 after a failure, and restores them', async () => {
    const old = Date.now() - 9 * 86_400_000;
    const day = new Date(old).toISOString().slice(0, 10);
    const midnight = Date.parse(day);
    const events = Array.from({ length: 3_000 }, (_, i) =>
      eventAt(midnight + i, 80_000 + i, { lock: `old-${i % 10}`, owner: 'Zoë “\\n”' }),
    );
    const before = await count();
    await producer.send(batchOf(events));
    await arrives(before + events.length);
    proxy.isDown = true;
    expect(await sink.end('SIGTERM')).toBe(0);
    startSink();
    await until(() => expect(proxy.rejections).toBeGreaterThan(0), WAIT);
    const tables = (): Promise<object[]> =>
      query(`SELECT relname FROM pg_class WHERE relname = 'events_${day.replaceAll('-', '')}'`);
    expect(await count()).toBe(before + events.length);
    proxy.isDown = false;
    await until(async () => expect(await tables()).toEqual([]), WAIT);
    expect(await count()).toBe(before);
    const stored = [...proxy.classes].filter(([path]) => path.includes(`/${day}/`));
    const classes = stored.map(([path, storageClass]) => [path.split('.').at(-1), storageClass]);
    expect(classes.toSorted()).toEqual([
      ['gz', 'GLACIER'],
      ['json', 'STANDARD'],
    ]);

    const restore = (): ReturnType<typeof holdfast> =>
      holdfast(['audit', 'restore', day], folder.path, settings);
    proxy.hasGlacier = true;
    expect(await restore()).toMatchObject({ code: 69, stderr: expect.stringContaining('in 3 to 5 hours') });
    expect(proxy.requested.size).toBe(1);
    proxy.hasGlacier = false;
    expect(await restore()).toMatchObject({ code: 0, stdout: expect.stringMatching(/^3000 events of /) });
    const rows = await query<{ event: string }>(
      `SELECT event FROM holdfast_audit.events WHERE time < $1 ORDER BY number`,
      [new Date(midnight + 86_400_000)],
    );
    expect(rows.map(({ event }) => event)).toEqual(events.map(textOf));
  });

  it('shuts down cleanly, and no log contains the password', async () => {
    expect(await sink.end('SIGTERM')).toBe(0);
    expect(outputs.join('')).toContain('reading the audit trail');
    for (const secret of [PASSWORD, s3.client.credentials.secretAccessKey])
      expect(outputs.join('')).not.toContain(secret);
  });
});
