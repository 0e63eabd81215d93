/**
 * The secrets of connections to other systems. Each new connection reads their files itself, often in another
 * thread. They are watched to report their expiry times and unusable renewals.
 */
import { type KafkaSettings, readKafka } from '../config/kafka.ts';
import type { ShardSettings } from '../config/shards.ts';
import { readPem, readText } from '../config/text-file.ts';
import { checkClientTls, type ClientTls, validityOf } from './validity.ts';
import type { Expiries, Secret } from './watcher.ts';

type Path = string | undefined;

const given = (paths: readonly Path[]): string[] => paths.filter((path) => path !== undefined);

function expiriesOf(name: string, ca: string | undefined, cert: string | undefined): Expiries {
  return {
    ...(ca !== undefined && { [`${name}-ca`]: validityOf(ca, 'bundle').until }),
    ...(cert !== undefined && { [`${name}-client`]: validityOf(cert, 'chain').until }),
  };
}

/** @param files those of the CAs, the client certificate and its key */
export function readClientTls(files: readonly Path[]): ClientTls {
  const [ca, cert, key] = files.map((path) => path && readPem(path, 'the file'));
  return { ca, cert, key };
}

function tlsSecrets(name: string, title: string, files: readonly Path[]): Secret[] {
  const paths = given(files);
  const load: Secret['load'] = () => {
    const tls = readClientTls(files);
    checkClientTls(tls);
    return { expiries: expiriesOf(name, tls.ca, tls.cert) };
  };
  return paths.length === 0 ? [] : [{ name, title, paths, load }];
}

export function shardSecrets(shard: ShardSettings): Secret[] {
  const { name, auth } = shard;
  if (auth === undefined) return shardTlsSecrets(shard);
  const load: Secret['load'] = () => {
    if (readText(auth.passwordFile, 'the file').trim() === '')
      throw new Error(`${auth.passwordFile} is empty`);
    return {};
  };
  const title = `password of shard ${name}`;
  return [...shardTlsSecrets(shard), { name: `password-${name}`, title, paths: [auth.passwordFile], load }];
}

function shardTlsSecrets({ name, tls, endpoints }: ShardSettings): Secret[] {
  if (!endpoints.some((endpoint) => /^https:/i.test(endpoint))) return [];
  const ca = tls?.ca ?? (process.env['GRPC_DEFAULT_SSL_ROOTS_FILE_PATH'] || undefined);
  return tlsSecrets(`shard-${name}`, `TLS setup of shard ${name}`, [ca, tls?.cert, tls?.key]);
}

export function postgresSecrets(url: string): Secret[] {
  const query = new URLSearchParams(url.split('?').at(-1));
  const files = ['sslrootcert', 'sslcert', 'sslkey'].map((name) => query.get(name) || undefined);
  return tlsSecrets('postgres', 'TLS setup of PostgreSQL', files);
}

/** The files that OpenTelemetry's exporter reads when it is created. */
export function collectorFiles(): Path[] {
  return ['CERTIFICATE', 'CLIENT_CERTIFICATE', 'CLIENT_KEY'].map(
    (name) =>
      process.env[`OTEL_EXPORTER_OTLP_TRACES_${name}`] ||
      process.env[`OTEL_EXPORTER_OTLP_${name}`] ||
      undefined,
  );
}

export function collectorSecrets(): Secret[] {
  return tlsSecrets('traces', 'TLS setup of the trace collector', collectorFiles());
}

export function kafkaSecrets(kafka: KafkaSettings | undefined): Secret[] {
  if (kafka?.files === undefined) return [];
  const load: Secret['load'] = () => {
    const { ca, client } = readKafkaAgain(kafka);
    return { expiries: expiriesOf('kafka', ca, client?.cert) };
  };
  const { login, files } = kafka;
  const token = login?.mechanism === 'OAUTHBEARER' && 'file' in login.source ? login.source.file : undefined;
  return [{ name: 'kafka', title: 'access to Kafka', paths: given([...Object.values(files), token]), load }];
}

/** Returns the settings with the current content of their files. @throws Error if those are unusable */
export function readKafkaAgain(kafka: KafkaSettings): KafkaSettings {
  if (kafka.files === undefined) return kafka;
  const { ca, login, cert: certPath, key: keyPath } = kafka.files;
  const current = readKafka(kafka.brokers, ca, login, { certPath, keyPath, compression: kafka.compression });
  checkClientTls({ ca: current.ca, ...current.client });
  return current;
}

/** The CAs for Redis, S3, token issuers and trace collectors. Node reads them only at startup. */
export function extraAuthorities(): Secret[] {
  const path = process.env['NODE_EXTRA_CA_CERTS'];
  if (!path) return [];
  let first: string | undefined;
  const load: Secret['load'] = () => {
    const pem = readPem(path, 'the file');
    if (pem !== (first ??= pem)) throw new Error('Node reads it only at startup, so restart this process');
    return { expiries: expiriesOf('extra', pem, undefined) };
  };
  return [{ name: 'extra-ca', title: 'NODE_EXTRA_CA_CERTS', paths: [path], load }];
}
