/** Topics on a real broker that is the first of its cluster to run. */
import { expect, it, onTestFinished } from 'vitest';
import { findBroker } from '../../../src/audit/kafka/connection.ts';
import { ensureTopic, TopicPending } from '../../../src/audit/kafka/topics.ts';
import { TestKafka } from '../../../harness/servers/kafka.ts';
import { kafkaMissing } from '../../servers/missing/kafka.ts';

it.skipIf(kafkaMissing)('creates no topic with fewer replicas than the brokers demand', async () => {
  const lines = ['default.replication.factor=3', 'min.insync.replicas=2'];
  const broker = await TestKafka.startEmpty({ lines });
  onTestFinished(() => broker.stop());
  const settings = { brokers: [broker.address], ca: undefined, login: undefined };
  const logged: unknown[] = [];
  const report = (...line: unknown[]): void => void logged.push(line);
  const request = { settings, connection: await findBroker(settings), topic: 'trail', report };
  const pending = await ensureTopic(request, 0).catch((cause) => cause);
  expect(pending).toBeInstanceOf(TopicPending);
  await pending.ended;
  const why = expect.stringContaining('needs more replicas than brokers are running');
  expect(logged).toEqual([['warn', 'could not create a topic', { topic: 'trail', why }]]);
  expect(await broker.administer((admin) => admin.listTopics({}))).not.toContain('trail');
});
