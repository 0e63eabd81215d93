/** `holdfast audit sink`, which runs until it gets a signal, and `restore` and `verify` for its archive. */
import { Database } from '../../audit/archive/postgres/database.ts';
import { signedSpans, verifySpan } from '../../audit/archive/s3/heads.ts';
import { InGlacier, Objects } from '../../audit/archive/s3/objects.ts';
import { restoreDay } from '../../audit/archive/s3/restore.ts';
import { reasonOf } from '../../audit/archive/retries.ts';
import type { HostAndPort } from '../../platform/config/urls/address.ts';
import { ConfigError } from '../../platform/config/error.ts';
import { readRenewableKafka } from '../../platform/config/kafka.ts';
import type { Report } from '../../audit/stage.ts';
import { runSink } from '../../audit/archive/sink.ts';
import type { S3Location } from '../../platform/config/urls/s3-url.ts';
import { LIMITS } from '../../platform/limits.ts';
import type { LogLevel } from '../../platform/config/log-level.ts';
import { type LogFormat, openLog } from '../../platform/log.ts';
import { CommandError, Exit, ignoreOutputErrors, onHangup } from '../exit.ts';

export interface SinkFlags {
  readonly kafka: readonly string[];
  readonly kafkaCa?: string;
  readonly kafkaLogin?: string;
  readonly kafkaCert?: string;
  readonly kafkaKey?: string;
  readonly postgres: string;
  readonly s3: S3Location | undefined;
  readonly metrics: HostAndPort | undefined;
  readonly log: LogFormat;
  readonly logLevel: LogLevel;
}

/** @throws ConfigError, CommandError */
export async function sink(flags: SinkFlags): Promise<void> {
  ignoreOutputErrors();
  const log = openLog(flags.log, flags.logLevel);
  const report: Report = (level, message, fields) => log[level](fields, message);
  const stop = new AbortController();
  for (const signal of ['SIGTERM', 'SIGINT'] as const) {
    process.on(signal, () => {
      if (stop.signal.aborted) process.exit(1);
      stop.abort();
    });
  }
  // The sink polls its secrets, so a change is loaded within seconds without the signal.
  onHangup(
    () => log.info({}, 'SIGHUP: changed secrets are loaded within seconds'),
    () => stop.abort(),
  );
  const kafka = readRenewableKafka(flags.kafka, flags.kafkaCa, flags.kafkaLogin, {
    certPath: flags.kafkaCert,
    keyPath: flags.kafkaKey,
  });
  const { postgres, s3, metrics } = flags;
  await runSink({ kafka, postgres, s3, metrics }, report, stop.signal).catch((error: Error) => {
    if (!error.message.startsWith('cannot listen')) throw error;
    throw new CommandError(Exit.unavailable, error.message, { cause: error });
  });
  process.exit(0);
}

/** @throws CommandError */
export async function restore(day: string, postgres: string, s3: S3Location): Promise<void> {
  const database = new Database(postgres);
  try {
    const events = await restoreDay(database, new Objects(s3), day);
    if (events === 0) throw new CommandError(Exit.noInput, `S3 has no events for ${day}`);
    process.stdout.write(
      `${events} events of ${day} are restored and stay in PostgreSQL for ${LIMITS.archiveDays} days\n`,
    );
  } catch (error) {
    if (error instanceof CommandError || error instanceof ConfigError) throw error;
    const why =
      error instanceof InGlacier
        ? `${day} is in Glacier and its retrieval was requested: run this command again in 3 to 5 hours (DEEP_ARCHIVE: 12)`
        : `${day} could not be restored: ${reasonOf(error)}`;
    throw new CommandError(Exit.unavailable, why, { cause: error });
  } finally {
    await database.close();
  }
}

export interface VerifyStoredFlags {
  /** The public key of the cluster. Without it, any key is accepted. */
  readonly key?: string;
  readonly json?: boolean;
}

/**
 * Checks the events in PostgreSQL against the signed heads in S3. Returns true if it finds no problem.
 *
 * @throws CommandError
 */
export async function verifyStored(
  postgres: string,
  s3: S3Location,
  { key, json }: VerifyStoredFlags,
): Promise<boolean> {
  const database = new Database(postgres);
  try {
    const spans = (await signedSpans(new Objects(s3), Date.now())).filter(
      ({ first, last }) => first.key === last.key && (key ?? last.key) === last.key,
    );
    if (spans.length === 0)
      throw new CommandError(
        Exit.noInput,
        `S3 has no heads that ${key ?? 'a cluster'} signed in the last few days and more than a minute ago`,
      );
    let isIntact = true;
    for (const span of spans) {
      const { events, problems } = await verifySpan(database, span);
      const { cluster, key: signedWith, time: to } = span.last;
      const from = span.first.time;
      const found = problems.length === 0 ? 'nothing is missing or changed' : `${problems.length} problems`;
      const lines = [
        ...problems,
        `${events} events, signed from ${from} to ${to} with ${signedWith}: ${found}`,
      ];
      const object = { cluster, key: signedWith, from, to, events, problems };
      process.stdout.write(`${json ? JSON.stringify(object) : lines.join('\n')}\n`);
      isIntact &&= problems.length === 0;
    }
    return isIntact;
  } catch (error) {
    if (error instanceof CommandError) throw error;
    throw new CommandError(Exit.unavailable, `the archive can't be checked: ${reasonOf(error)}`, {
      cause: error,
    });
  } finally {
    await database.close();
  }
}
