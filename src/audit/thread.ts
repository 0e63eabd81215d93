/**
 * Entry point of the audit thread, which audit.ts starts. It follows the trail of all shards, to fill this
 * process's audit log and to publish to Kafka.
 */
import { randomUUID } from 'node:crypto';
import { parentPort, workerData } from 'node:worker_threads';
import type { MessagePort } from 'node:worker_threads';
import { systemClock } from '../platform/clock.ts';
import type { KafkaSettings } from '../platform/config/kafka.ts';
import type { ShardSettings } from '../platform/config/shards.ts';
import { LIMITS } from '../platform/limits.ts';
import type { RejectedRequests } from '../worker/channel/rejected.ts';
import { isSharedShard } from '../storage/engines.ts';
import { openStore } from '../storage/open.ts';
import type { ShardStore } from '../storage/store.ts';
import type { ChainIdentity } from './chain.ts';
import { History } from './log/history.ts';
import { AuditLog, type Retention } from './log/log.ts';
import { yieldToOtherThreads } from './priority.ts';
import { type EventProducer, KAFKA_READER, Publisher } from './kafka/publisher.ts';
import { type RejectionCode, Rejections, REJECTIONS_TOPIC } from './kafka/rejections.ts';
import { AuditUnavailable, type Found, type Query } from './query.ts';
import { type Report, Stage, type StageName, type StageUpdate } from './stage.ts';

export interface AuditThreadData {
  readonly shards: readonly ShardSettings[];
  /** Folder of the embedded shards. */
  readonly dataFolder: string;
  readonly identity: ChainIdentity;
  /** Undefined if this process has no audit log. */
  readonly log: { readonly folder: string; readonly retention: Retention } | undefined;
  /** Undefined if the trail is not published. */
  readonly kafka: KafkaSettings | undefined;
}

/** main → audit thread. */
export type AuditTask =
  | { readonly kind: 'query'; readonly id: number; readonly query: Query }
  | { readonly kind: 'shards'; readonly shards: readonly ShardSettings[] }
  | { readonly kind: 'rejected'; readonly code: RejectionCode; readonly rejected: RejectedRequests }
  | { readonly kind: 'stop' };

/** audit thread → main. */
export type AuditReport =
  | { readonly kind: 'found'; readonly id: number; readonly found: Found }
  | { readonly kind: 'failed'; readonly id: number; readonly error: Error }
  | { readonly kind: 'unavailable'; readonly id: number; readonly why: string }
  | ({ readonly kind: 'stage' } & StageUpdate)
  | {
      readonly kind: 'log';
      readonly level: 'info' | 'warn' | 'error';
      readonly message: string;
      readonly fields: Readonly<Record<string, unknown>>;
    };

async function serve(main: MessagePort, data: AuditThreadData): Promise<void> {
  const post = (message: AuditReport): void => main.postMessage(message);
  const report: Report = (level, message, fields) => post({ kind: 'log', level, message, fields });
  const stageOf = (name: StageName): Stage =>
    new Stage(name, report, (update) => post({ kind: 'stage', ...update }));
  const { identity } = data;
  // An embedded shard has one writer at a time, so workers would wait for a low-priority thread that holds
  // the write lock.
  if (data.shards.every(isSharedShard)) yieldToOtherThreads();
  const opened = new Map<string, ShardStore>();
  const open = (shards: readonly ShardSettings[]): ShardStore[] =>
    shards.map((shard) => {
      const store = opened.get(shard.name) ?? openStore(shard, data.dataFolder);
      opened.set(shard.name, store);
      return store;
    });
  const stores = open(data.shards);
  const history =
    data.log &&
    new History(
      stores,
      identity,
      AuditLog.open(data.log.folder, identity.cluster, data.log.retention),
      stageOf('log'),
      data.kafka && KAFKA_READER,
    );
  const { publisher, rejections, lossy } =
    (data.kafka && (await openKafka(data.kafka, stores, identity, stageOf))) ?? {};
  const timer = setInterval(() => void rejections?.publish(Date.now()), LIMITS.rejectedEveryMs);
  const ended = Promise.all([history?.follower.run(), publisher?.run()]);
  main.on('message', (task: AuditTask) => {
    if (task.kind === 'query') void respond(task.id, task.query);
    else if (task.kind === 'shards') {
      const now = open(task.shards);
      history?.follower.setStores(now);
      publisher?.setStores(now);
    } else if (task.kind === 'rejected') rejections?.add(task.code, task.rejected);
    else void stop();
  });

  async function respond(id: number, query: Query): Promise<void> {
    try {
      post({ kind: 'found', id, found: await history!.find(query) });
    } catch (error) {
      if (error instanceof AuditUnavailable) post({ kind: 'unavailable', id, why: error.message });
      else post({ kind: 'failed', id, error: error as Error });
    }
  }

  async function stop(): Promise<void> {
    clearInterval(timer);
    await Promise.all([history?.stop(), publisher?.stop(), lossy?.close()]);
    await ended;
    await Promise.all([...opened.values()].map((store) => store.close()));
    await history?.log.close();
    main.close();
  }
}

async function openKafka(
  settings: KafkaSettings,
  stores: readonly ShardStore[],
  identity: ChainIdentity,
  stageOf: (name: StageName) => Stage,
): Promise<{ publisher: Publisher; rejections: Rejections; lossy: EventProducer }> {
  // Only processes that publish load the Kafka library.
  const { KafkaProducer } = await import('./kafka/producer.ts');
  const stages = { events: stageOf('kafka'), heads: stageOf('heads') };
  const producer = new KafkaProducer(settings, LIMITS.kafkaSendMs, stages.events.report);
  const publisher = new Publisher(stores, identity, randomUUID(), producer, systemClock, stages);
  const lossy = new KafkaProducer(settings);
  const stage = stageOf('refusals');
  stage.reset();
  const rejections = new Rejections(randomUUID(), (key, value) =>
    lossy.sendMessages([{ topic: REJECTIONS_TOPIC, key, value }]).then(
      () => stage.succeeded('send'),
      (error: unknown) => stage.failed('send', 'counts of rejected requests could not be sent', error),
    ),
  );
  return { publisher, rejections, lossy };
}

// The bundle allows no top-level await. A rejection ends the thread like an exception.
if (parentPort !== null) void serve(parentPort, workerData as AuditThreadData);
