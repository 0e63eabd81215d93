/** The replicas of new topics, on real clusters of three brokers and of one. */
import { ConfigResourceTypes, Consumer, MessagesStreamModes, stringDeserializers } from '@platformatic/kafka';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { findBroker } from '../../../src/audit/kafka/connection.ts';
import { AUDIT_TOPIC } from '../../../src/audit/kafka/event-batch.ts';
import { KafkaProducer } from '../../../src/audit/kafka/producer.ts';
import { REJECTIONS_TOPIC } from '../../../src/audit/kafka/rejections.ts';
import { ensureTopic, TopicPending } from '../../../src/audit/kafka/topics.ts';
import { HEADS_TOPIC } from '../../../src/audit/signed-heads.ts';
import { until } from '../../../harness/patience.ts';
import { pause, startHoldfast } from '../../../harness/servers/holdfast.ts';
import { TestKafka } from '../../../harness/servers/kafka.ts';
import { doctor, matching } from '../../cli/doctor/report.ts';
import { HttpClient } from '../../e2e/http.ts';
import { useFolder } from '../../folder.ts';
import { kafkaMissing } from '../../servers/missing/kafka.ts';

const WAIT = { timeout: 150_000, interval: 500 };

const folder = useFolder();
const settingsOf = ({ address }: TestKafka) => ({ brokers: [address], ca: undefined, login: undefined });
const topicsOf = (broker: TestKafka): Promise<string[]> => broker.administer((admin) => admin.listTopics({}));
const checkTopics = async ({ address }: TestKafka): Promise<string[]> =>
  (await doctor(['--kafka', address, '--data', 'checked'], folder)).lines('kafka.topic');

function layoutOf(broker: TestKafka, topic: string): Promise<{ replicas: number; inSyncMin: number }> {
  return until(() =>
    broker.administer(async (admin) => {
      const { topics } = await admin.metadata({ topics: [topic] });
      const resources = [{ resourceType: ConfigResourceTypes.TOPIC, resourceName: topic }];
      const [{ configs }] = await admin.describeConfigs({ resources });
      return {
        replicas: Math.min(...topics.get(topic)!.partitions.map(({ replicas }) => replicas.length)),
        inSyncMin: Number(configs.find(({ name }) => name === 'min.insync.replicas')!.value),
      };
    }),
  );
}

/** Returns a list that fills with the topic's messages. */
async function follow({ address }: TestKafka, topic: string): Promise<any[]> {
  const options = { clientId: 'test', groupId: topic, deserializers: stringDeserializers };
  const consumer = new Consumer({ ...options, bootstrapBrokers: [address] });
  onTestFinished(() => consumer.close(true));
  const messages: any[] = [];
  const stream = await consumer.consume({ topics: [topic], mode: MessagesStreamModes.EARLIEST });
  stream.on('data', ({ value }) => messages.push(JSON.parse(value)));
  return messages;
}

// Each test builds on the one before it.
describe.skipIf(kafkaMissing)('a cluster of three whose default is one replica', () => {
  let brokers: TestKafka[];
  beforeAll(async () => {
    brokers = await TestKafka.prepareCluster(3, {});
    await Promise.all(brokers.slice(0, 2).map((broker) => broker.restart()));
  });
  afterAll(() => Promise.all(brokers.map((broker) => broker.kill().then(() => broker.stop()))));

  it('gets three replicas if its last broker registers late', async () => {
    const settings = settingsOf(brokers[0]);
    const request = { settings, connection: await findBroker(settings), topic: 'early', report: undefined };
    const pending = await ensureTopic(request, Infinity).catch((error) => error);
    expect(pending).toBeInstanceOf(TopicPending);
    await brokers[2].restart();
    await pending.ended;
    expect(await layoutOf(brokers[0], 'early')).toEqual({ replicas: 3, inSyncMin: 2 });
  });

  it('gets three replicas at once while a broker is stopped, and takes messages', async () => {
    await brokers[2].shutDown();
    await until(async () => {
      expect((await brokers[0].administer((admin) => admin.metadata({ topics: [] }))).brokers.size).toBe(2);
    }, WAIT);
    const logged: unknown[] = [];
    const producer = new KafkaProducer(settingsOf(brokers[0]), undefined, (...line) => logged.push(line));
    onTestFinished(() => producer.close());
    await until(() => producer.sendHeads('cluster', '{}'), WAIT);
    expect(await layoutOf(brokers[0], HEADS_TOPIC)).toEqual({ replicas: 3, inSyncMin: 2 });
    expect(logged).toEqual([['info', 'created a topic', { topic: HEADS_TOPIC, partitions: 6, replicas: 3 }]]);
  });

  it('has a doctor that names a topic with one replica', async () => {
    await brokers[0].administer((admin) => admin.createTopics({ topics: [AUDIT_TOPIC], replicas: 1 }));
    await layoutOf(brokers[0], AUDIT_TOPIC);
    expect(await checkTopics(brokers[0])).toEqual(
      matching(
        /^warn holdfast.audit: has fewer replicas \(1\) than the brokers allow/,
        /^ok holdfast.heads: Write allowed/,
        /^ok holdfast.refusals: does not exist yet.*replicas: 3/,
      ),
    );
  });
});

it.skipIf(kafkaMissing)(
  'one broker gets its defaults after a minute, and every event of that time',
  async () => {
    const broker = await TestKafka.startEmpty();
    onTestFinished(() => broker.stop());
    expect((await checkTopics(broker))[0]).toMatch(/^ok .*after a minute.*replicas: 1/);
    const startedAt = performance.now();
    const server = await startHoldfast({ folder, args: ['--workers', '1', '--kafka', broker.address] });
    onTestFinished(() => server.kill());
    const http = new HttpClient(server.url);
    const names: string[] = [];
    do {
      const name = `lock-${names.length}`;
      expect((await http.acquire(name, { ttlMs: 3_600_000 })).status).toBe(201);
      if (names.push(name) === 1) expect((await http.acquire(name, {})).status).toBe(409);
      await pause(500);
    } while (!(await topicsOf(broker)).includes(AUDIT_TOPIC));
    expect(performance.now() - startedAt).toBeGreaterThan(60_000);

    for (const topic of [AUDIT_TOPIC, REJECTIONS_TOPIC])
      expect(await layoutOf(broker, topic)).toEqual({ replicas: 1, inSyncMin: 1 });
    const [events, rejections] = [await follow(broker, AUDIT_TOPIC), await follow(broker, REJECTIONS_TOPIC)];
    await until(() => {
      expect(new Set(events.map(({ event, lock }) => `${event} ${lock}`))).toEqual(
        new Set(names.map((name) => `granted ${name}`)),
      );
      expect(rejections).toMatchObject([{ counts: { lock_held: 1 } }]);
    }, WAIT);
    for (const topic of [AUDIT_TOPIC, REJECTIONS_TOPIC])
      expect(
        server.output.split('\n').filter((line) => line.includes('few replicas') && line.includes(topic)),
      ).toHaveLength(1);
  },
);
