/** The flags of `holdfast audit`. */
import { type Command, Option } from 'commander';
import { parseAddress } from '../../platform/config/urls/address.ts';
import { absolutePath } from '../../platform/config/path.ts';
import { ConfigError, shown } from '../../platform/config/error.ts';
import { LOG_LEVELS } from '../../platform/config/log-level.ts';
import { BROKERS, parseBrokers } from '../../platform/config/kafka.ts';
import { checkPostgresFlag, checkPostgresUrl } from '../../platform/config/urls/postgres-url.ts';
import { parseS3Location, S3_URL, type S3Location } from '../../platform/config/urls/s3-url.ts';
import { environmentName } from '../../platform/config/settings.ts';
import { respond, clientCommand } from '../client/program.ts';
import type { AtFlags, HistoryFlags } from '../client/history.ts';
import type { VerifyFlags } from './verify.ts';
import type { SinkFlags } from './sink.ts';
import { choice, integer } from '../flag-values.ts';
import { describeTime, isDay, rangeEndOf, TIME_FORMS, timeOf } from '../times.ts';

const EVENTS = 100;
const EVENTS_MAX = 1_000_000;
const RETENTION_DAYS_MAX = 36_500;
const URL_DEFAULT = `without a URL, ${environmentName('postgres')}, which other users can't see`;

export function addAudit(program: Command): void {
  const audit = program.command('audit').description('query, verify and archive the audit trail');
  withRange(
    clientCommand(
      audit,
      'history <lock>',
      'show what happened to a lock',
      `
holdfast audit history deploy
holdfast audit history deploy --at 2026-12-18T03:12:00Z    # who held it then, and how that ended`,
    ).option('--at <time>', 'show who held the lock at this time; exit with 69 if some may be missing'),
  ).action((name: string, given: AtFlags & ArchiveFlags) =>
    respond(given, async () => {
      const flags = withExactTimes(given);
      const postgres = archiveOf(flags);
      if (postgres === undefined) await (await import('../client/history.ts')).history(name, flags);
      else await (await import('./queries.ts')).archivedHistory(name, { ...flags, postgres });
    }),
  );
  withRange(
    clientCommand(
      audit,
      'who <principal>',
      'show what a principal (the identity behind an API key) did',
      'holdfast audit who billing --from 2026-12-18',
    ),
  ).action((principal: string, given: HistoryFlags & ArchiveFlags) =>
    respond(given, async () => {
      const flags = withExactTimes(given);
      const postgres = archiveOf(flags);
      if (postgres === undefined) await (await import('../client/history.ts')).who(principal, flags);
      else await (await import('./queries.ts')).archivedWho(principal, { ...flags, postgres });
    }),
  );
  addSink(audit);
  addRestore(audit);
  addVerify(audit);
  audit
    .command('schema')
    .description('print the JSON Schema of the events')
    .allowExcessArguments(false)
    .action(async () => {
      const { eventSchema } = await import('../../audit/event.ts');
      process.stdout.write(`${JSON.stringify(eventSchema(), null, 2)}\n`);
    });
}

/**
 * Converts the times to UTC here, because the service may be in another zone, and says what they became. With
 * `--json`, the result says that.
 *
 * @throws CommandError
 */
function withExactTimes<Flags extends AtFlags>(flags: Flags): Flags {
  const exact: { at?: string; from?: string; to?: string } = {};
  for (const name of ['at', 'from', 'to'] as const) {
    const text = flags[name];
    if (text === undefined) continue;
    const time = (exact[name] = (name === 'to' ? rangeEndOf : timeOf)(text, `--${name}`));
    if (!flags.json && time !== text)
      process.stderr.write(`holdfast: --${name} is read as ${describeTime(time)}\n`);
  }
  return { ...flags, ...exact };
}

function addVerify(audit: Command): void {
  clientCommand(
    audit,
    'verify',
    'check that no event is missing or changed, and that the log and the service agree on the holders',
    `
holdfast audit verify --audit data/audit
holdfast audit verify --audit data/audit --offline
holdfast audit verify --postgres --s3 s3://bucket/folder --key KEY    # the sink's archive`,
  )
    .option(
      '--audit <folder>',
      `folder of the audit log on this machine (${environmentName('audit')})`,
      (path) => absolutePath(path, '.', '--audit'),
      variable('audit'),
    )
    .option(
      '--offline',
      'do not compare the log with the service; an older copy of the log then goes unnoticed',
    )
    .option(
      '--postgres [url]',
      `instead of a local log, check the events in this database against the signed heads in S3; ${URL_DEFAULT}`,
    )
    .option('--s3 <url>', `with --postgres: ${S3_URL} (${environmentName('s3')})`, variable('s3'))
    .option('--s3-endpoint <url>', 'with --postgres: S3 server, if not AWS', variable('s3-endpoint'))
    .option(
      '--key <key>',
      "with --postgres: the cluster's public key, from the service's log; without it, or if events older than 10 minutes have no signature, exit with 69",
    )
    .action((flags: Partial<VerifyFlags> & StoreOptions & { readonly key?: string }) =>
      respond(flags, async () => {
        const { audit: folder } = flags;
        if (flags.postgres === undefined) {
          if (folder === undefined) throw new ConfigError('--audit is missing; allowed: the folder of a log');
          return (await (await import('./verify.ts')).verify({ ...flags, audit: folder })) ? 0 : 1;
        }
        const { postgres, s3 } = storesOf(flags);
        if (s3 === undefined) throw new ConfigError(`--s3 is missing; allowed: ${S3_URL}`);
        return (await (await import('./sink.ts')).verifyStored(postgres, s3, flags)) ? 0 : 1;
      }),
    );
}

interface ArchiveFlags {
  /** True if the flag has no value. */
  readonly postgres?: string | true;
  readonly namespace?: string;
  readonly cluster?: string;
}

function archiveOf({ postgres, cluster }: ArchiveFlags): string | undefined {
  if (postgres === undefined && cluster !== undefined) throw new ConfigError('--cluster needs --postgres');
  return postgres === undefined ? undefined : postgresUrlOf(postgres);
}

function postgresUrlOf(flag: string | true | undefined): string {
  if (typeof flag === 'string') return checkPostgresFlag(flag);
  return checkPostgresUrl(variable('postgres') ?? '', environmentName('postgres'));
}

interface StoreOptions {
  readonly postgres?: string | true;
  readonly s3?: string;
  readonly s3Endpoint?: string;
  readonly s3StorageClass?: string;
}

interface SinkOptions
  extends
    StoreOptions,
    Pick<SinkFlags, 'kafkaCa' | 'kafkaLogin' | 'kafkaCert' | 'kafkaKey' | 'log' | 'logLevel'> {
  readonly kafka?: string;
  readonly retentionDays?: number;
  readonly metrics?: string;
}

function addSink(audit: Command): void {
  withStores(
    audit
      .command('sink')
      .description('continuously copy the audit trail from Kafka to PostgreSQL and S3')
      .option('--kafka <brokers>', `${BROKERS} (${environmentName('kafka')})`, variable('kafka'))
      .option(
        '--kafka-ca <file>',
        'CA certificates for TLS to Kafka, as for holdfast serve',
        variable('kafka-ca'),
      )
      .option('--kafka-login <file>', 'login for Kafka, as for holdfast serve', variable('kafka-login'))
      .option(
        '--kafka-cert <file>',
        'client certificate for Kafka, as for holdfast serve',
        variable('kafka-cert'),
      )
      .option('--kafka-key <file>', 'private key of the client certificate', variable('kafka-key'))
      .option(
        '--s3-storage-class <class>',
        `storage class of archived days (${environmentName('s3-storage-class')}); default: GLACIER, or STANDARD if the server does not support GLACIER`,
        variable('s3-storage-class'),
      )
      .addOption(
        new Option(
          '--retention-days <days>',
          'without --s3: delete events that are older; default: keep them all',
        )
          .env(environmentName('retention-days'))
          .argParser(integer(1, RETENTION_DAYS_MAX)),
      )
      .option(
        '--metrics <address>',
        `HOST:PORT on which to serve Prometheus metrics and /readyz (${environmentName('metrics')})`,
        variable('metrics'),
      )
      .addOption(choice('--log <form>', 'log format', ['pretty', 'json', 'ecs']).default('pretty'))
      .addOption(
        choice('--log-level <level>', 'lowest level to log', LOG_LEVELS)
          .env(environmentName('log-level'))
          .default('info'),
      ),
  ).action(async (options: SinkOptions) => {
    const kafka = parseBrokers(options.kafka ?? '');
    if (kafka === undefined) throw new ConfigError(`--kafka is missing or wrong; allowed: ${BROKERS}`);
    const metrics = options.metrics === undefined ? undefined : parseAddress(options.metrics);
    if (options.metrics !== undefined && metrics === undefined)
      throw new ConfigError(`--metrics is ${shown(options.metrics)}; allowed: HOST:PORT`);
    const stores = storesOf(options);
    const { retentionDays } = options;
    if (retentionDays !== undefined && stores.s3 !== undefined)
      throw new ConfigError(
        '--retention-days deletes old days, and --s3 archives them; allowed: one of the two',
      );
    await (await import('./sink.ts')).sink({ ...options, ...stores, retentionDays, kafka, metrics });
  });
}

function addRestore(audit: Command): void {
  withStores(
    audit.command('restore <day>').description('restore one day, such as 2026-12-18, from S3 to PostgreSQL'),
  ).action(async (day: string, options: StoreOptions) => {
    if (!isDay(day)) throw new ConfigError(`the day is ${shown(day)}; allowed: a day such as 2026-12-18`);
    const { postgres, s3 } = storesOf(options);
    if (s3 === undefined) throw new ConfigError(`--s3 is missing; allowed: ${S3_URL}`);
    process.stderr.write(`holdfast: the day is read as the 24 hours from ${describeTime(day)}\n`);
    await (await import('./sink.ts')).restore(day, postgres, s3);
  });
}

function withStores(command: Command): Command {
  return command
    .option(
      '--postgres <url>',
      `postgres://user@host:port/database; with a password, use ${environmentName('postgres')}`,
    )
    .option('--s3 <url>', `archive: ${S3_URL} (${environmentName('s3')})`, variable('s3'))
    .option(
      '--s3-endpoint <url>',
      `S3 server of the archive, if not AWS (${environmentName('s3-endpoint')})`,
      variable('s3-endpoint'),
    )
    .allowExcessArguments(false);
}

function storesOf({ postgres, s3, s3Endpoint, s3StorageClass }: StoreOptions): {
  postgres: string;
  s3: S3Location | undefined;
} {
  return {
    postgres: postgresUrlOf(postgres),
    s3: s3 === undefined ? undefined : parseS3Location(s3, s3Endpoint, s3StorageClass),
  };
}

function variable(name: string): string | undefined {
  return process.env[environmentName(name)] || undefined;
}

function withRange(command: Command): Command {
  return command
    .option(
      '--postgres [url]',
      `query the database of holdfast audit sink instead of the service; ${URL_DEFAULT}`,
    )
    .option('--namespace <name>', 'with --postgres: the namespace of the lock or the principal')
    .option('--cluster <id>', 'with --postgres: only events of this cluster, if the database has several')
    .option('--from <time>', `only events from then on: ${TIME_FORMS}`)
    .option('--to <time>', 'only events up to this time; a day is included')
    .option('--limit <count>', 'number of most recent events to show', integer(1, EVENTS_MAX), EVENTS);
}
