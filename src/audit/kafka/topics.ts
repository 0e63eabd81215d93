/** Creates missing topics as docs/operating/audit.md recommends. A broker's defaults usually mean one replica. */
import { Admin, type BaseOptions } from '@platformatic/kafka';
import { withDeadline } from '../../platform/deadline.ts';
import { LIMITS } from '../../platform/limits.ts';
import type { Report } from '../stage.ts';
import { closeClient } from './connection.ts';
import { errorsIn, isUnknownTopic, noResponseWithin } from './errors.ts';

const PARTITIONS = 6;
const REPLICAS = 3;
const IN_SYNC_MIN = 2;
/** As the number of replicas, this selects default.replication.factor. */
const BROKERS_DEFAULT = -1;

interface TopicLayout {
  readonly partitions: number;
  readonly replicas: number;
  readonly configs: { name: string; value: string }[];
}

/** Fewer running brokers may be the whole cluster or only its start, so the brokers' own defaults decide then. */
export function topicLayout(brokers: number): TopicLayout {
  // Otherwise a sender with a wrong clock could make Kafka delete events at once.
  const configs = [{ name: 'message.timestamp.type', value: 'LogAppendTime' }];
  if (brokers < REPLICAS) return { partitions: PARTITIONS, replicas: BROKERS_DEFAULT, configs };
  configs.push({ name: 'min.insync.replicas', value: String(IN_SYNC_MIN) });
  return { partitions: PARTITIONS, replicas: REPLICAS, configs };
}

/** @throws the library's errors, as for a missing permission */
export async function ensureTopic(connection: BaseOptions, topic: string, report?: Report): Promise<void> {
  const { kafkaSendMs } = LIMITS;
  const admin = new Admin({ ...connection, retries: 0 });
  try {
    await withDeadline(kafkaSendMs, noResponseWithin(kafkaSendMs), async () => {
      // Any other error also shows in the caller's own requests, which know whether to retry.
      if (!(await admin.metadata({ topics: [topic] }).then(() => false, isUnknownTopic))) return;
      const layout = topicLayout((await admin.metadata({ topics: [] })).brokers.size);
      const [{ partitions, replicas }] = await admin.createTopics({ topics: [topic], ...layout });
      const message =
        replicas < REPLICAS
          ? "created a topic with few replicas, by the brokers' default"
          : 'created a topic';
      report?.(replicas < REPLICAS ? 'warn' : 'info', message, { topic, partitions, replicas });
    });
  } catch (error) {
    if (!errorsIn(error).some(({ apiId }) => apiId === 'TOPIC_ALREADY_EXISTS')) throw error;
  } finally {
    await closeClient({ connections: admin.connections, close: () => admin.close() });
  }
}
