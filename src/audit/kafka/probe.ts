/** Checks that this process can log in to Kafka and reach the leaders of the audit topic. It writes nothing. */
import { Producer } from '@platformatic/kafka';
import type { KafkaSettings } from '../../platform/config/kafka.ts';
import { withDeadline } from '../../platform/deadline.ts';
import { LIMITS } from '../../platform/limits.ts';
import type { Prober } from './access.ts';
import { closeClient, findBroker, ping, rememberBrokers } from './connection.ts';
import { explained, noResponseWithin } from './errors.ts';
import { AUDIT_TOPIC, TopicUnavailable } from './event-batch.ts';

export class KafkaProber implements Prober {
  private readonly settings: KafkaSettings;
  private client: Producer | undefined;
  private isClosed = false;

  constructor(settings: KafkaSettings) {
    this.settings = settings;
  }

  async probe(): Promise<void> {
    const { kafkaTimeoutMs } = LIMITS;
    const client = (this.client ??= new Producer({ ...(await findBroker(this.settings)), retries: 0 }));
    if (this.isClosed) return this.disconnect();
    try {
      await withDeadline(kafkaTimeoutMs, noResponseWithin(kafkaTimeoutMs), () => this.pingLeaders(client));
    } catch (error) {
      const cause = explained(error, { topic: AUDIT_TOPIC });
      // The brokers have responded. The topic may just be waiting for its first event.
      if (cause instanceof TopicUnavailable) return;
      void this.disconnect();
      throw cause;
    }
  }

  close(): Promise<void> {
    this.isClosed = true;
    return this.disconnect();
  }

  private async pingLeaders(client: Producer): Promise<void> {
    // This needs the permission to write.
    if (client.producerId === undefined) await client.initIdempotentProducer({});
    const metadata = await client.metadata({
      topics: [AUDIT_TOPIC],
      forceUpdate: true,
    });
    rememberBrokers(this.settings, metadata);
    const leaders = new Set(metadata.topics.get(AUDIT_TOPIC)!.partitions.map(({ leader }) => leader));
    const brokers = [...leaders].flatMap((leader) => metadata.brokers.get(leader) ?? []);
    await Promise.all(brokers.map(async (broker) => ping(await client.connections.get(broker))));
  }

  private async disconnect(): Promise<void> {
    const { client } = this;
    this.client = undefined;
    if (client !== undefined) await closeClient(client);
  }
}
