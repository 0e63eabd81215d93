/**
 * Entry point of the audit thread, which audit.ts starts. It follows the trail of all shards, to fill this
 * process's audit log and to publish to Kafka.
 */
import { randomUUID } from 'node:crypto';
import { parentPort, workerData } from 'node:worker_threads';
import type { MessagePort } from 'node:worker_threads';
import { sleep, systemClock } from '../platform/clock.ts';
import type { KafkaSettings } from '../platform/config/kafka.ts';
import type { ShardSettings } from '../platform/config/shards.ts';
import { LIMITS } from '../platform/limits.ts';
import type { RejectedRequests } from '../worker/channel/rejected.ts';
import { isSharedShard } from '../storage/engines.ts';
import { KAFKA_READER } from '../storage/trail/readers.ts';
import type { ChainIdentity } from './chain.ts';
import { History } from './log/history.ts';
import { AuditLog, type Retention } from './log/log.ts';
import { yieldToOtherThreads } from './priority.ts';
import { OpenShards } from './open-shards.ts';
import type { EventSender } from './kafka/event-batch.ts';
import { Publisher, type PublisherDependencies } from './kafka/publisher.ts';
import { type RejectionCode, Rejections } from './kafka/rejections.ts';
import { AuditUnavailable, type Found, type Query } from './query.ts';
import { type Report, Stage, type StageName, type StageUpdate } from './stage.ts';
import { Trimmer } from './trimmer.ts';

export interface AuditThreadData {
  readonly shards: readonly ShardSettings[];
  /** Folder of the embedded shards. */
  readonly dataFolder: string;
  readonly identity: ChainIdentity;
  readonly isGateway: boolean;
  /** Undefined if this process has no audit log. */
  readonly log: { readonly folder: string; readonly retention: Retention } | undefined;
  /** Undefined if the trail is not published. */
  readonly kafka: KafkaSettings | undefined;
}

/** main → audit thread. */
export type AuditTask =
  | { readonly kind: 'query'; readonly id: number; readonly query: Query; readonly withinMs: number }
  | { readonly kind: 'shards'; readonly shards: readonly ShardSettings[] }
  | { readonly kind: 'rejected'; readonly code: RejectionCode; readonly rejected: RejectedRequests }
  | { readonly kind: 'slots'; readonly owned: ReadonlyMap<string, number> }
  | { readonly kind: 'disk'; readonly isShort: boolean }
  | { readonly kind: 'stop' };

/** audit thread → main. */
export type AuditReport =
  | { readonly kind: 'found'; readonly id: number; readonly found: Found }
  | { readonly kind: 'failed'; readonly id: number; readonly error: Error }
  | { readonly kind: 'unavailable'; readonly id: number; readonly why: string }
  | ({ readonly kind: 'stage' } & StageUpdate)
  | { readonly kind: 'written'; readonly oldestMs: number | null }
  | { readonly kind: 'sent'; readonly events: number }
  | { readonly kind: 'reached'; readonly stage: StageName; readonly wallMs: number }
  | {
      readonly kind: 'trimmed';
      readonly shard: string;
      readonly ratio: number;
      readonly droppedBytes: number;
      readonly overdueMs: number;
    }
  | {
      readonly kind: 'log';
      readonly level: 'info' | 'warn' | 'error';
      readonly message: string;
      readonly fields: Readonly<Record<string, unknown>>;
    };

async function serve(main: MessagePort, data: AuditThreadData): Promise<void> {
  const post = (message: AuditReport): void => main.postMessage(message);
  const report: Report = (level, message, fields) => post({ kind: 'log', level, message, fields });
  const stageOf = (stage: StageName): Stage =>
    new Stage(
      stage,
      report,
      (update) => post({ kind: 'stage', ...update }),
      (wallMs) => post({ kind: 'reached', stage, wallMs }),
    );
  const { identity, kafka } = data;
  // An embedded shard has one writer at a time, so workers would wait for a low-priority thread that holds
  // the write lock.
  if (data.shards.every(isSharedShard)) yieldToOtherThreads();
  const shards = new OpenShards(data.dataFolder);
  shards.set(data.shards);
  const expected = kafka === undefined ? [] : [KAFKA_READER];
  const trimmer = new Trimmer(
    expected,
    systemClock,
    stageOf('backlog'),
    (shard, { ratio, droppedBytes }, overdueMs) =>
      post({ kind: 'trimmed', shard, ratio, droppedBytes, overdueMs }),
  );
  trimmer.mayDelete = !data.isGateway;
  const history = data.log && (await openHistory(data.log, shards, identity, trimmer, stageOf('log'), post));
  trimmer.setStores(shards.stores);
  let owned: ReadonlyMap<string, number> = new Map();
  const slotsOwned = (shard: string): number => owned.get(shard) ?? 0;
  const onSent = (events: number): void => post({ kind: 'sent', events });
  const { publisher, rejections, lossy } =
    (kafka && (await openKafka(kafka, { identity, trimmer, slotsOwned, onSent }, stageOf))) ?? {};
  publisher?.setStores(shards.stores, shards.lasting);
  const timer = setInterval(() => void rejections?.publish(Date.now()), LIMITS.rejectedEveryMs);
  const ended = Promise.all([history?.run(), publisher?.run()]);
  main.on('message', (task: AuditTask) => {
    if (task.kind === 'query') void respond(task.id, task.query, task.withinMs);
    else if (task.kind === 'shards') {
      shards.set(task.shards);
      trimmer.setStores(shards.stores);
      history?.follower.setStores(shards.stores);
      publisher?.setStores(shards.stores, shards.lasting);
    } else if (task.kind === 'rejected') rejections?.add(task.code, task.rejected);
    else if (task.kind === 'slots') ({ owned } = task);
    else if (task.kind === 'disk') history?.log.leaveDiskTo(task.isShort ? data.dataFolder : undefined);
    else void stop();
  });

  async function respond(id: number, query: Query, withinMs: number): Promise<void> {
    try {
      post({ kind: 'found', id, found: await history!.find(query, withinMs) });
    } catch (error) {
      if (error instanceof AuditUnavailable) post({ kind: 'unavailable', id, why: error.message });
      else post({ kind: 'failed', id, error: error as Error });
    }
  }

  async function stop(): Promise<void> {
    clearInterval(timer);
    publisher?.stop();
    await Promise.all([history?.stop(), lossy?.close()]);
    await ended;
    await trimmer.stop();
    await shards.close();
    await history?.log.close();
    main.close();
  }
}

/** Retries instead of ending the thread, which must go on trimming the shards. */
async function openHistory(
  { folder, retention }: NonNullable<AuditThreadData['log']>,
  shards: OpenShards,
  identity: ChainIdentity,
  trimmer: Trimmer,
  stage: Stage,
  post: (message: AuditReport) => void,
): Promise<History> {
  for (;;) {
    try {
      const log = AuditLog.open(folder, identity.cluster, retention);
      return new History(shards.stores, identity, log, stage, (bookmark) => {
        trimmer.setBookmark(log.reader, bookmark);
        post({ kind: 'written', oldestMs: log.oldestMs });
      });
    } catch (error) {
      stage.failed('follow', 'the audit log cannot be opened; retrying', error);
      trimmer.setStores(shards.stores);
      await sleep(systemClock, LIMITS.auditRestartMs);
    }
  }
}

async function openKafka(
  settings: KafkaSettings,
  host: Pick<PublisherDependencies, 'identity' | 'trimmer' | 'slotsOwned' | 'onSent'>,
  stageOf: (name: StageName) => Stage,
): Promise<{ publisher: Publisher; rejections: Rejections; lossy: EventSender }> {
  // Only processes that publish load the Kafka library.
  const { KafkaProducer } = await import('./kafka/producer.ts');
  const { KafkaProber } = await import('./kafka/probe.ts');
  const stages = { events: stageOf('kafka'), heads: stageOf('heads') };
  const publisher = new Publisher({
    ...host,
    process: randomUUID(),
    clock: systemClock,
    stages,
    prober: new KafkaProber(settings),
    openSender: () => new KafkaProducer(settings, LIMITS.kafkaSendMs, stages.events.report),
  });
  const stage = stageOf('refusals');
  const lossy = new KafkaProducer(settings, LIMITS.kafkaSendMs, stage.report);
  stage.reset();
  const rejections = new Rejections(randomUUID(), (key, value) =>
    lossy.sendRejections(key, value).then(
      () => stage.succeeded('send'),
      (error: unknown) => stage.failed('send', 'counts of rejected requests could not be sent', error),
    ),
  );
  return { publisher, rejections, lossy };
}

// The bundle allows no top-level await. A rejection ends the thread like an exception.
if (parentPort !== null) void serve(parentPort, workerData as AuditThreadData);
