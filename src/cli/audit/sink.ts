/** `holdfast audit sink`, which runs until it gets a signal, and `restore` and `verify` for its archive. */
import { Database } from '../../audit/archive/postgres/database.ts';
import { signedSpans, type SpanCheck, verifySpan } from '../../audit/archive/s3/heads.ts';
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
import { printable, quoted } from '../client/text.ts';
import { CommandError, Exit, ignoreOutputErrors, onHangup } from '../exit.ts';

export interface SinkFlags {
  readonly kafka: readonly string[];
  readonly kafkaCa?: string;
  readonly kafkaLogin?: string;
  readonly kafkaCert?: string;
  readonly kafkaKey?: string;
  readonly postgres: string;
  readonly s3: S3Location | undefined;
  readonly retentionDays: number | undefined;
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
  const { postgres, s3, retentionDays, metrics } = flags;
  await runSink({ kafka, postgres, s3, retentionDays, metrics }, report, stop.signal).catch(
    (error: Error) => {
      if (!error.message.startsWith('cannot listen')) throw error;
      throw new CommandError(Exit.unavailable, error.message, { cause: error });
    },
  );
  process.exit(0);
}

/** @throws CommandError */
export async function restore(day: string, postgres: string, s3: S3Location): Promise<void> {
  const database = new Database(postgres);
  try {
    const events = await restoreDay(database, new Objects(s3), day);
    if (events === 0) throw new CommandError(Exit.noInput, `S3 has no events for ${day}`);
    process.stdout.write(
      `${events} events of ${day} are restored and stay in PostgreSQL for at least ${LIMITS.archiveDays} days\n`,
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

const NO_KEY =
  "cannot tell who signed the heads, because anyone who can write to S3 could have: pass the cluster's public key " +
  'as --key. The service logs it with "this process signs the heads of the audit trail"';
const UNSIGNED =
  'cannot check the events that no signature covers: signed heads were deleted from S3, or have not arrived there';

interface SpanReport extends SpanCheck {
  readonly cluster: string;
  readonly key: string;
  readonly from: string;
  readonly to: string;
  /** The signer is the expected one, and no event lacks a signature. */
  readonly complete: boolean;
}

function describe({ events, unsigned, problems, key, from, to, complete }: SpanReport): string {
  const unchecked = unsigned > 0 ? `${unsigned} further events are not signed` : 'the signer is not checked';
  const passed = complete ? 'nothing is missing or changed' : unchecked;
  const found = problems.length === 0 ? passed : `${problems.length} problems`;
  return [...problems, `${events} events, signed from ${from} to ${to} with ${key}: ${found}`]
    .map(printable)
    .join('\n');
}

export interface VerifyStoredFlags {
  /** The public key of the cluster. Without it, the check cannot succeed. */
  readonly key?: string;
  readonly json?: boolean;
}

/**
 * Checks the events in PostgreSQL against the signed heads in S3. Returns false if it finds a problem.
 *
 * @throws CommandError: also if it finds no problem, but could not check the signer or some events
 */
export async function verifyStored(
  postgres: string,
  s3: S3Location,
  { key, json }: VerifyStoredFlags,
): Promise<boolean> {
  const database = new Database(postgres);
  try {
    const now = Date.now();
    const all = await signedSpans(new Objects(s3), now);
    const spans = all.filter(({ last }) => (key ?? last.key) === last.key);
    if (spans.length === 0)
      throw new CommandError(
        Exit.noInput,
        `S3 has no heads that ${key ?? 'a cluster'} signed in the last few days and more than a minute ago`,
      );
    for (const { last } of all.filter((span) => !spans.includes(span)))
      process.stderr.write(`holdfast: cluster ${quoted(last.cluster)} has another key, and is not checked\n`);
    const reports: SpanReport[] = [];
    for (const span of spans) {
      const { cluster, key: signedWith, time: to } = span.last;
      const checked = await verifySpan(database, span, now);
      const complete = key !== undefined && checked.unsigned === 0;
      const report = { cluster, key: signedWith, from: span.first.time, to, ...checked, complete };
      process.stdout.write(`${json ? JSON.stringify(report) : describe(report)}\n`);
      reports.push(report);
    }
    if (reports.some(({ problems }) => problems.length > 0)) return false;
    if (reports.every(({ complete }) => complete)) return true;
    throw new CommandError(Exit.unavailable, key === undefined ? NO_KEY : UNSIGNED);
  } catch (error) {
    if (error instanceof CommandError) throw error;
    throw new CommandError(Exit.unavailable, `the archive can't be checked: ${reasonOf(error)}`, {
      cause: error,
    });
  } finally {
    await database.close();
  }
}
