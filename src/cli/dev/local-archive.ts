/**
 * The audit pipeline of `holdfast up --full`: Kafka, PostgreSQL, an S3 server, and the sink that connects
 * them. The data folder contains:
 *
 *   kafka/ s3/ sink.log    data and logs
 *   audit.env              addresses and keys, for `holdfast audit restore`
 */
import { createHash, randomBytes } from 'node:crypto';
import { closeSync, openSync, writeFileSync } from 'node:fs';
import { devNull } from 'node:os';
import { join } from 'node:path';
import { reasonOf } from '../../audit/archive/retries.ts';
import { Child, endedBySignals, reportExit } from './servers/children.ts';
import { freePorts, portOrAnyFree } from './servers/ports.ts';
import { provideProgram } from './programs/table.ts';
import { KafkaServer } from './servers/kafka.ts';
import { PostgresServer } from './servers/postgres.ts';
import { MAIN } from './processes.ts';
import type { Say } from './programs/provide.ts';
import { S3Server } from './servers/s3.ts';

const USUAL_PORTS = { kafka: 9_092, postgres: 5_432, s3: 7_070, metrics: 9_420 } as const;
const BUCKET = 'audit';
const STOP_MS = 10_000;
/** PostgreSQL doesn't run as root, and other users can't access root's folders. */
const DATA_FOR_ROOT = '/var/lib/holdfast';

/**
 * Variables that configure the user's own Kafka, PostgreSQL or S3. Variables that name a server program don't
 * match.
 */
const FOREIGN = /^(?:AWS_|PG[A-Z]|VGW_|HOLDFAST_(?:S3|KAFKA_(?:CA|LOGIN|CERT|KEY)$))/;

export interface LocalArchive {
  /** HOST:PORT of the broker. */
  readonly kafka: string;
  readonly postgresUrl: string;
  /** HOST:PORT of the sink's metrics. */
  readonly metrics: string;
  stop(): Promise<void>;
}

/** If Kafka or PostgreSQL is not available, prints why and returns undefined. */
export async function startLocalArchive(folder: string, say: Say): Promise<LocalArchive | undefined> {
  const ifAvailable = async <Part>(name: string, part: Promise<Part>): Promise<Part | undefined> =>
    part.catch((error: unknown) => void say(`no ${name}: ${reasonOf(error)}`));
  const kafka = await ifAvailable('Kafka', provideProgram('kafka', say));
  const postgres = await ifAvailable('PostgreSQL', provideProgram('postgres', say));
  if (kafka === undefined || postgres === undefined) return undefined;
  const s3 = await ifAvailable('S3 server', provideProgram('s3', say));
  ignoreOwnServers();
  return endedBySignals(async () => {
    const stops: (() => Promise<void>)[] = [];
    /** Stops the sink first, then the servers that it uses. */
    const stop = async (): Promise<void> => {
      await stops.pop()?.();
      await Promise.all(stops.map((end) => end()));
    };
    try {
      const [controller] = await freePorts(1);
      const ports = { broker: await portOrAnyFree(USUAL_PORTS.kafka), controller };
      const broker = new KafkaServer(kafka.path, join(folder, 'kafka'), ports);
      const database = new PostgresServer(
        postgres,
        postgresFolder(folder),
        await portOrAnyFree(USUAL_PORTS.postgres),
      );
      stops.push(
        () => broker.stop(),
        () => database.stop(),
      );
      await Promise.all([broker.start(), database.start()]);
      await broker.createTopics();
      say(`Kafka ${kafka.version}: ${broker.address}`);
      say(`PostgreSQL ${postgres.version}: ${database.url}`);
      const waiting = 'the audit trail waits until holdfast up is restarted';
      reportExit(broker.pid, 'Kafka', `${waiting}. Its log is in ${join(folder, 'kafka')}`, say);
      reportExit(database.pid, 'PostgreSQL', `${waiting}. Its log is in ${postgresFolder(folder)}`, say);
      const archive = s3 === undefined ? undefined : await startS3(s3.path, folder, say);
      if (archive !== undefined) stops.push(() => archive.server.stop());
      const metrics = `127.0.0.1:${await portOrAnyFree(USUAL_PORTS.metrics)}`;
      const settings = {
        HOLDFAST_KAFKA: broker.address,
        HOLDFAST_POSTGRES: database.url,
        ...archive?.settings,
      };
      const sink = startSink(folder, settings, metrics, say);
      stops.push(() => sink.stop(STOP_MS));
      say(`audit sink: http://${metrics}/metrics`);
      return { kafka: broker.address, postgresUrl: database.url, metrics, stop };
    } catch (error) {
      await Promise.all(stops.map((end) => end()));
      throw error;
    }
  });
}

/** The clients in this process and in its children must reach the local servers, whatever the shell exports. */
function ignoreOwnServers(): void {
  for (const name of Object.keys(process.env)) if (FOREIGN.test(name)) delete process.env[name];
  Object.assign(process.env, {
    AWS_CONFIG_FILE: devNull,
    AWS_SHARED_CREDENTIALS_FILE: devNull,
    AWS_EC2_METADATA_DISABLED: 'true',
    AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED: 'true',
  });
}

export function postgresFolder(folder: string): string {
  if (process.getuid?.() !== 0) return join(folder, 'postgres');
  return join(DATA_FOR_ROOT, `up-${createHash('sha256').update(folder).digest('hex').slice(0, 12)}`);
}

async function startS3(
  program: string,
  folder: string,
  say: Say,
): Promise<{ server: S3Server; settings: Record<string, string> }> {
  const credentials = { accessKeyId: 'holdfast', secretAccessKey: randomBytes(16).toString('hex') };
  const server = new S3Server(program, join(folder, 's3'), await portOrAnyFree(USUAL_PORTS.s3), credentials);
  await server.start();
  await server.createBucket(BUCKET);
  reportExit(server.pid, 'the S3 server', 'nothing is archived until holdfast up is restarted', say);
  const { endpoint, region } = server.access;
  say(`S3: ${endpoint}, bucket ${BUCKET}`);
  const settings = {
    HOLDFAST_S3: `s3://${BUCKET}`,
    HOLDFAST_S3_ENDPOINT: endpoint,
    AWS_REGION: region,
    AWS_ACCESS_KEY_ID: credentials.accessKeyId,
    AWS_SECRET_ACCESS_KEY: credentials.secretAccessKey,
  };
  return { server, settings };
}

function startSink(
  folder: string,
  settings: Readonly<Record<string, string>>,
  metrics: string,
  say: Say,
): Child {
  const lines = Object.entries(settings).map(([name, value]) => `${name}=${value}\n`);
  writeFileSync(join(folder, 'audit.env'), lines.join(''), { mode: 0o600 });
  const path = join(folder, 'sink.log');
  const log = openSync(path, 'a');
  const sink = new Child({
    command: process.execPath,
    args: [MAIN, 'audit', 'sink', '--metrics', metrics],
    stdio: ['ignore', log, log],
    env: { ...process.env, ...settings },
  });
  closeSync(log);
  reportExit(sink.pid, 'the audit sink', `PostgreSQL gets no more events. Its log is ${path}`, say);
  return sink;
}
