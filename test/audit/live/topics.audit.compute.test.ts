/** Topics on a real broker that is the first of its cluster to run. */
import { expect, it, onTestFinished } from 'vitest';
import { explained } from '../../../src/audit/kafka/errors.ts';
import { ensureTopic } from '../../../src/audit/kafka/topics.ts';
import { TestKafka } from '../../../harness/servers/kafka.ts';
import { kafkaMissing } from '../../servers/missing/kafka.ts';

it.skipIf(kafkaMissing)('creates no topic with fewer replicas than the brokers demand', async () => {
  const broker = await TestKafka.start({ lines: ['default.replication.factor=3', 'min.insync.replicas=2'] });
  onTestFinished(() => broker.stop());
  const connection = { clientId: 'test', bootstrapBrokers: [broker.address] };
  const error = await ensureTopic(connection, 'trail').catch((cause: unknown) => cause);
  expect(explained(error, { topic: 'trail' }).message).toContain(
    'needs more replicas than brokers are running',
  );
  expect(await broker.administer((admin) => admin.listTopics({}))).not.toContain('trail');
});
