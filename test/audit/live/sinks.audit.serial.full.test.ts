/** Processes of `holdfast audit sink` that share the partitions of the topic, while operators change it. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { ConfigResourceTypes } from '@platformatic/kafka';
import { deleteRecordsV2 } from '@platformatic/kafka/apis';
import { Client } from 'pg';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { ChainedEvent } from '../../../harness/copying-chain.ts';
import { AUDIT_TOPIC, KafkaProducer } from '../../../src/audit/kafka/producer.ts';
import { freePorts } from '../../../src/cli/dev/servers/ports.ts';
import type { PostgresServer } from '../../../src/cli/dev/servers/postgres.ts';
import type { KafkaSettings } from '../../../src/platform/config/kafka.ts';
import { pause, ROOT, temporaryFolder } from '../../../harness/servers/holdfast.ts';
import { kafkaMissing } from '../../servers/missing/kafka.ts';
import { TestKafka, WITH_ACLS } from '../../../harness/servers/kafka.ts';
import { postgresMissing } from '../../servers/missing/postgres.ts';
import { startPostgres } from '../../../harness/servers/postgres.ts';
import { chained } from '../../../harness/servers/audit-events.ts';
import { batchOf } from '../entries.ts';
import { until } from '../../../harness/patience.ts';

const PARTITIONS = 6;
const WAIT = { timeout: 100_000, interval: 100 };

const GROUP = 'holdfast-audit-sink';

function eventAt(i: number): ChainedEvent {
  const slot = i % 24;
  const event = {
    version: 1,
    id: `c/${slot}/${i + 1}/0`,
    time: new Date().toISOString(),
    event: 'granted',
    slot,
    number: i + 1,
    place: 0,
    lock: `lock-${i % 100}`,
    fencingToken: i + 1,
  } as const;
  return chained(event);
}

describe.skipIf(kafkaMissing || postgresMissing)('several sinks', () => {
  let folder: Awaited<ReturnType<typeof temporaryFolder>>;
  let kafka: TestKafka;
  let postgres: PostgresServer;
  let client: Client;
  let sent = 0;
  const sinks: { readonly process: ChildProcess; readonly metrics: string; output: string }[] = [];

  beforeAll(async () => {
    folder = await temporaryFolder();
    [kafka, postgres] = await Promise.all([
      TestKafka.startEmpty({ lines: WITH_ACLS }),
      startPostgres(folder.path),
    ]);
    client = new Client({ connectionString: postgres.url });
    await client.connect();
    await kafka.administer((admin) => admin.createTopics({ topics: [AUDIT_TOPIC], partitions: PARTITIONS }));
  });
  afterAll(async () => {
    for (const { process } of sinks) process.kill('SIGKILL');
    await client?.end();
    await Promise.all([kafka?.stop(), postgres?.stop()]);
    await folder.remove();
  });

  async function startSink(): Promise<(typeof sinks)[number]> {
    const metrics = `127.0.0.1:${(await freePorts(1))[0]}`;
    const args = [
      'audit',
      'sink',
      '--kafka',
      kafka.address,
      '--postgres',
      postgres.url,
      '--metrics',
      metrics,
    ];
    const started = spawn(process.execPath, [join(ROOT, 'dist/cli/main.js'), ...args], { cwd: folder.path });
    const sink = { process: started, metrics, output: '' };
    for (const stream of [started.stdout, started.stderr])
      stream.setEncoding('utf8').on('data', (text: string) => (sink.output += text));
    sinks.push(sink);
    return sink;
  }

  async function count(): Promise<number> {
    const { rows } = await client.query<{ n: string }>(
      `SELECT count(*) AS n FROM pg_class WHERE relname = 'events'`,
    );
    if (Number(rows[0].n) === 0) return 0;
    const events = await client.query<{ n: string }>('SELECT count(*) AS n FROM holdfast_audit.events');
    return Number(events.rows[0].n);
  }

  /** How many events wait in each partition that the sink reads, by its metrics. */
  async function lagsOf({ metrics }: (typeof sinks)[number]): Promise<[partition: string, events: number][]> {
    const text = await (await fetch(`http://${metrics}/metrics`)).text();
    const lines = text.matchAll(/^holdfast_sink_lag\{partition="(\d+)"\} (\d+)$/gm);
    return [...lines].map(([, partition, events]) => [partition, Number(events)]);
  }

  /** Resolves once every sink in `some` reads a partition, and together they read all partitions. */
  const expectShared = (some: typeof sinks): Promise<void> =>
    until(async () => {
      const partitions = (await Promise.all(some.map(lagsOf))).map((lags) => lags.map(([name]) => name));
      expect(Math.min(...partitions.map(({ length }) => length))).toBeGreaterThan(0);
      expect(partitions.flat().toSorted()).toEqual(Array.from({ length: PARTITIONS }, (_, i) => String(i)));
    }, WAIT);

  it('share the work, and take over from one that died', async () => {
    const producer = new KafkaProducer({ brokers: [kafka.address], ca: undefined, login: undefined });
    let isOver = false;
    const load = (async () => {
      while (!isOver) {
        await producer.send(batchOf(Array.from({ length: 100 }, () => eventAt(sent++))));
        await pause(20);
      }
    })();
    await startSink();
    await until(async () => expect(await count()).toBeGreaterThan(0), WAIT);
    const second = await startSink();
    await until(() => expect(second.output).toContain('reading'), WAIT);
    await startSink();
    await expectShared(sinks);
    second.process.kill('SIGKILL');
    // Commits fail until the other sinks take over the dead sink's partitions.
    const left = sinks.filter((sink) => sink !== second);
    await expectShared(left);
    isOver = true;
    await load;
    await producer.close();
    await until(async () => expect(await count()).toBe(sent), WAIT);
    await until(async () => {
      const lags = (await Promise.all(left.map(lagsOf))).flat();
      expect(lags.toSorted()).toEqual(Array.from({ length: PARTITIONS }, (_, i) => [String(i), 0]));
    }, WAIT);
    for (const { process } of left) {
      process.kill('SIGTERM');
      await once(process, 'close');
    }
    for (const { output } of sinks) expect(output).not.toContain('OffsetCommit');
    const counts = sinks.map(({ output }) => Number(/stopped \{"events":(\d+)\}/.exec(output)?.[1]));
    expect(counts).toEqual([expect.any(Number), NaN, expect.any(Number)]);
    for (const one of [counts[0], counts[2]]) expect(one).toBeGreaterThan(0);
  });

  describe('a single sink', () => {
    let sink: (typeof sinks)[number];
    const metricsText = async (): Promise<string> => (await fetch(`http://${sink.metrics}/metrics`)).text();
    const stuckSeconds = async (): Promise<number> =>
      Number(/^holdfast_sink_stuck_seconds\{what="Kafka"\} (.*)$/m.exec(await metricsText())![1]);
    const arrived = (): Promise<void> => until(async () => expect(await count()).toBe(sent), WAIT);

    async function send(events: readonly ChainedEvent[], more: Partial<KafkaSettings> = {}): Promise<void> {
      const producer = new KafkaProducer({
        brokers: [kafka.address],
        ca: undefined,
        login: undefined,
        ...more,
      });
      // The service retries too.
      await until(() => producer.send(batchOf(events)), WAIT).finally(() => producer.close());
    }
    const next = (length: number): ChainedEvent[] => Array.from({ length }, () => eventAt(sent++));

    it('names the permission that its group lacks', async () => {
      const allow = await kafka.deny('READ', 'GROUP', GROUP);
      sink = await startSink();
      const missing = `the permission Read on the consumer group ${GROUP} is missing`;
      await until(() => expect(sink.output).toContain(missing), WAIT);
      expect(await stuckSeconds()).toBeGreaterThan(0);
      // Kafka deletes these before the sink can read them, as its retention would.
      await send(Array.from({ length: 5 }, (_, i) => eventAt(24 * (1_000_000 + i))));
      await kafka.administer(async (admin) => {
        const [connection] = (await admin.connectToBrokers()).values();
        const topics = [{ name: AUDIT_TOPIC, partitions: [{ partitionIndex: 0, offset: -1n }] }];
        await deleteRecordsV2.api.async(connection, topics, 30_000);
      });
      await allow();
    });

    it('continues after messages that Kafka has deleted, and counts them', async () => {
      await send(next(24));
      await arrived();
      expect(await metricsText()).toContain(`holdfast_sink_lost_messages_total{topic="${AUDIT_TOPIC}"} 5\n`);
      expect(sink.output).toContain('Kafka deleted messages before the sink had read them');
      await until(async () => expect(await stuckSeconds()).toBe(0), WAIT);
    });

    it('reads partitions that are added', async () => {
      const topics = [{ name: AUDIT_TOPIC, count: 2 * PARTITIONS, assignments: null }];
      await kafka.administer((admin) => admin.createPartitions({ topics }));
      await until(async () => expect(await lagsOf(sink)).toHaveLength(2 * PARTITIONS), WAIT);
      await send(next(24));
      await arrived();
    });

    it('records its progress, even while idle', async () => {
      const query = 'SELECT FROM holdfast_audit.progress WHERE until > $1';
      const now = new Date();
      await until(async () => expect((await client.query(query, [now])).rowCount).toBe(2 * PARTITIONS), WAIT);
    });

    it('reads every compression', async () => {
      for (const compression of ['none', 'gzip', 'snappy'] as const) await send(next(24), { compression });
      await arrived();
    });

    it.each(['producer', 'snappy'])(
      'gets a burst through a re-created topic with a small max.message.bytes and compression.type=%s',
      async (codec) => {
        const configs = [
          { name: 'max.message.bytes', value: '8000' },
          { name: 'compression.type', value: codec },
        ];
        await kafka.administer(async (admin) => {
          await admin.deleteTopics({ topics: [AUDIT_TOPIC] });
          await admin.createTopics({ topics: [AUDIT_TOPIC], partitions: 1, configs }).catch(() => undefined);
          // The sink may have made the topic first, with the defaults.
          const resources = [{ resourceType: ConfigResourceTypes.TOPIC, resourceName: AUDIT_TOPIC, configs }];
          await admin.alterConfigs({ resources });
        });
        await send(next(3_000));
        await arrived();
      },
    );
  });
});
