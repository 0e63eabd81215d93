/**
 * Creates missing topics as docs/operating/audit.md recommends. A topic keeps its number of replicas, and a broker's
 * defaults usually mean one.
 *
 * Kafka accepts three replicas once three brokers have registered, even if some are down now. It rejects them in a
 * smaller cluster, but also while the brokers of a new one first register. So the defaults apply only after a minute of
 * nothing but such rejections.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { Admin, type BaseOptions } from '@platformatic/kafka';
import type { KafkaSettings } from '../../platform/config/kafka.ts';
import { withDeadline } from '../../platform/deadline.ts';
import { LIMITS } from '../../platform/limits.ts';
import type { Report } from '../stage.ts';
import { closeClient, findBroker } from './connection.ts';
import { errorsIn, explained, isUnknownTopic, noResponseWithin } from './errors.ts';
import { TopicUnavailable } from './event-batch.ts';

const BROKERS_AWAITED_MS = 60_000;
const RETRY_DELAY_MS = 1_000;

export interface TopicLayout {
  readonly partitions: number;
  readonly replicas: number;
  readonly configs: { name: string; value: string }[];
}

/** Leaves the replicas, which -1 selects, and min.insync.replicas to the brokers. */
export const BROKERS_DEFAULTS: TopicLayout = {
  partitions: 6,
  replicas: -1,
  // Otherwise a sender with a wrong clock could make Kafka delete events at once.
  configs: [{ name: 'message.timestamp.type', value: 'LogAppendTime' }],
};

export const RECOMMENDED: TopicLayout = {
  ...BROKERS_DEFAULTS,
  replicas: 3,
  configs: [...BROKERS_DEFAULTS.configs, { name: 'min.insync.replicas', value: '2' }],
};

/** The topic is being created in the background, because that takes longer than a send may. */
export class TopicPending extends TopicUnavailable {
  /** Resolves when the creation has succeeded or failed. Either is logged. */
  readonly ended: Promise<void>;

  constructor(topic: string, ended: Promise<void>) {
    super(
      `Kafka has too few brokers for ${RECOMMENDED.replicas} replicas of the topic ${topic}: ` +
        "unless more register within a minute, it gets the brokers' default",
    );
    this.ended = ended;
  }
}

export interface TopicRequest {
  readonly settings: KafkaSettings;
  /** From `findBroker`. */
  readonly connection: BaseOptions;
  readonly topic: string;
  readonly report: Report | undefined;
}

/** The creations in the background, by topic. They outlive the clients, which are replaced after each failure. */
const pendingOf = new WeakMap<KafkaSettings, Map<string, Promise<void>>>();

/** @throws TopicPending, or the library's errors, as for a missing permission */
export async function ensureTopic(request: TopicRequest, awaitedMs = BROKERS_AWAITED_MS): Promise<void> {
  const { settings, connection, topic, report } = request;
  // Any other error also shows in the caller's own requests, which know whether to retry.
  const isMissing = (admin: Admin): Promise<boolean> =>
    admin.metadata({ topics: [topic] }).then(() => false, isUnknownTopic);
  if (!(await withAdmin(connection, isMissing))) return;
  try {
    await createTopic(connection, topic, RECOMMENDED, report);
  } catch (error) {
    if (!hasCode(error, 'INVALID_REPLICATION_FACTOR')) throw error;
    const pending = pendingOf.getOrInsert(settings, new Map());
    const begin = (): Promise<void> =>
      createWhenBrokersAreKnown(request, awaitedMs)
        .catch((cause: unknown) =>
          report?.('warn', 'could not create a topic', { topic, why: explained(cause, { topic }).message }),
        )
        .finally(() => pending.delete(topic));
    throw new TopicPending(topic, pending.getOrInsertComputed(topic, begin));
  }
}

/** Any other failure, such as a restart of Kafka, ends the wait, so that the next one gets the whole time again. */
async function createWhenBrokersAreKnown(
  { settings, topic, report }: TopicRequest,
  awaitedMs: number,
): Promise<void> {
  const giveUpAt = performance.now() + awaitedMs;
  do {
    await pause(RETRY_DELAY_MS, undefined, { ref: false });
    try {
      return await createTopic(await findBroker(settings), topic, RECOMMENDED, report);
    } catch (error) {
      if (!hasCode(error, 'INVALID_REPLICATION_FACTOR')) throw error;
    }
  } while (performance.now() < giveUpAt);
  await createTopic(await findBroker(settings), topic, BROKERS_DEFAULTS, report);
}

/** A topic that exists stays as it is. @throws the library's errors */
export async function createTopic(
  connection: BaseOptions,
  topic: string,
  layout: TopicLayout,
  report?: Report,
): Promise<void> {
  try {
    const [{ partitions, replicas }] = await withAdmin(connection, (admin) =>
      admin.createTopics({ topics: [topic], ...layout }),
    );
    const fields = { topic, partitions, replicas };
    if (replicas >= RECOMMENDED.replicas) report?.('info', 'created a topic', fields);
    else report?.('warn', "created a topic with few replicas, by the brokers' default", fields);
  } catch (error) {
    if (!hasCode(error, 'TOPIC_ALREADY_EXISTS')) throw error;
  }
}

async function withAdmin<Result>(
  connection: BaseOptions,
  work: (admin: Admin) => Promise<Result>,
): Promise<Result> {
  const { kafkaSendMs } = LIMITS;
  const admin = new Admin({ ...connection, retries: 0 });
  try {
    return await withDeadline(kafkaSendMs, noResponseWithin(kafkaSendMs), () => work(admin));
  } finally {
    await closeClient({ connections: admin.connections, close: () => admin.close() });
  }
}

function hasCode(error: unknown, code: string): boolean {
  return errorsIn(error).some(({ apiId }) => apiId === code);
}
