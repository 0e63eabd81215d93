/** What `holdfast audit sink` runs until it is stopped. */
import { once, setMaxListeners } from 'node:events';
import { setTimeout as pause } from 'node:timers/promises';
import type { HostAndPort } from '../../platform/config/urls/address.ts';
import type { KafkaSettings } from '../../platform/config/kafka.ts';
import type { S3Location } from '../../platform/config/urls/s3-url.ts';
import { extraAuthorities, kafkaSecrets, postgresSecrets } from '../../platform/secrets/outgoing.ts';
import { SecretWatcher } from '../../platform/secrets/watcher.ts';
import type { Report } from '../stage.ts';
import { Database } from './postgres/database.ts';
import { DAY_MS, dayOf } from './postgres/days.ts';
import { Retention } from './postgres/retention.ts';
import { archiveHeads } from './s3/heads.ts';
import { Intake } from './intake.ts';
import { OldDays } from './s3/old-days.ts';
import { serveMetrics } from './metrics.ts';
import { recordProgress } from './progress.ts';
import { reasonOf, SinkHealth, type SinkRun, untilDone } from './retries.ts';
import { within } from '../../platform/clock.ts';

/** How long a stopping sink waits for work in progress. */
const SINK_STOP_MS = 8_000;
/** How often a sink creates the tables for upcoming days and archives old days. */
const ARCHIVE_EVERY_MS = 60_000;
/** Delay before the next attempt to archive a day that a reader or another sink is busy with. */
const ARCHIVE_RETRY_MS = 5_000;
/** Days for which tables are created in advance. */
const DAYS_AHEAD = 2;

const KEEPS_ALL =
  'PostgreSQL keeps all events: pass --s3 to archive old days, or --retention-days to delete them';

export interface SinkSettings {
  readonly kafka: KafkaSettings;
  readonly postgres: string;
  /** Where old days are archived. */
  readonly s3: S3Location | undefined;
  /** Without `s3`: the age at which days are deleted. By default they stay. */
  readonly retentionDays?: number | undefined;
  /** The address to serve metrics on, if any. */
  readonly metrics: HostAndPort | undefined;
}

/**
 * Runs until `signal` is aborted, and resolves when everything is closed.
 *
 * @throws Error if it can't listen on `metrics`
 * @throws ConfigError if the database cannot store every event
 */
export async function runSink(settings: SinkSettings, report: Report, signal: AbortSignal): Promise<void> {
  const failed = new AbortController();
  const stop = AbortSignal.any([signal, failed.signal]);
  // Every part and every S3 request adds a listener.
  setMaxListeners(0, stop);
  const run = { report, stop, health: new SinkHealth() };
  const database = new Database(settings.postgres);
  const policy = settings.s3 === undefined ? settings.retentionDays : 'archive';
  if (policy === undefined) report('info', KEEPS_ALL, {});
  const retention = new Retention(database, policy);
  const intake = new Intake(settings.kafka, database, retention, run);
  let metrics: Awaited<ReturnType<typeof serveMetrics>> | undefined;
  const parts: Promise<unknown>[] = [];
  const secrets = [
    ...kafkaSecrets(settings.kafka),
    ...postgresSecrets(settings.postgres),
    ...extraAuthorities(),
  ];
  const watcher = new SecretWatcher(() => secrets, {
    info: (fields, message) => report('info', message, { ...fields }),
    error: (fields, message) => report('error', message, { ...fields }),
  });
  try {
    await watcher.start();
    if (settings.metrics !== undefined)
      metrics = await serveMetrics(settings.metrics, intake, run.health, watcher);
    // The AWS SDK is slow to load.
    const objects = settings.s3 && new (await import('./s3/objects.ts')).Objects(settings.s3, run);
    const oldDays = new OldDays(database, objects, run, retention);
    parts.push(intake.start(), createComingDays(database, run), archiveOldDays(database, oldDays, run));
    parts.push(recordProgress(database, intake, run), countRunningTime(database, retention, run));
    if (objects !== undefined) parts.push(archiveHeads(settings.kafka, objects, run));
    // Parts that wait for a hung server do not notice the signal.
    await Promise.race([Promise.all(parts), stop.aborted || once(stop, 'abort')]);
  } catch (error) {
    if (!stop.aborted) throw error;
  } finally {
    failed.abort();
    watcher.stop();
    metrics?.close();
    const closed = Promise.allSettled(parts).then(() => database.close());
    await within(SINK_STOP_MS, closed);
    report('info', 'stopped', { events: intake.count });
  }
}

/** @throws AbortError */
async function createComingDays(database: Database, run: SinkRun): Promise<void> {
  for (;;) {
    const ahead = Array.from({ length: DAYS_AHEAD + 1 }, (_, i) => dayOf(Date.now() + i * DAY_MS));
    await untilDone('PostgreSQL', run, () => database.createDays(ahead));
    await pause(ARCHIVE_EVERY_MS, undefined, { signal: run.stop });
  }
}

/** @throws AbortError */
async function countRunningTime(database: Database, retention: Retention, run: SinkRun): Promise<void> {
  await untilDone('PostgreSQL', run, () => database.prepare());
  try {
    for (;;) {
      await pause(retention.countDownEveryMs, undefined, { signal: run.stop });
      await untilDone('PostgreSQL', run, () => retention.countDown());
    }
  } finally {
    await retention
      .countDown()
      .catch((error: unknown) =>
        run.report('warn', 'the last seconds of running time were not stored', { why: reasonOf(error) }),
      );
  }
}

/** @throws AbortError */
async function archiveOldDays(database: Database, oldDays: OldDays, run: SinkRun): Promise<void> {
  await untilDone('PostgreSQL', run, () => database.prepare());
  for (;;) {
    const isDone = await untilDone('archiving old days', run, () => oldDays.archive());
    await pause(isDone ? ARCHIVE_EVERY_MS : ARCHIVE_RETRY_MS, undefined, { signal: run.stop });
  }
}
