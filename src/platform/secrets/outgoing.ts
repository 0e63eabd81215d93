/**
 * The secrets of connections to other systems. Each new connection reads their files itself, often in another
 * thread. They are watched to report their expiry times and unusable renewals.
 */
import { createSecureContext } from 'node:tls';
import { type KafkaSettings, readKafka } from '../config/kafka.ts';
import type { ShardSettings } from '../config/shards.ts';
import { readPem } from '../config/text-file.ts';
import { checkComplete, validityOf } from './validity.ts';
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
function tlsSecrets(name: string, title: string, files: readonly Path[]): Secret[] {
  const paths = given(files);
  const load: Secret['load'] = () => {
    const [ca, cert, key] = files.map((path) => path && readPem(path, 'the file'));
    checkComplete(ca, cert, key);
    if (key === '') throw new Error(`${files[2]} is empty`);
    createSecureContext({ cert, key });
    return { expiries: expiriesOf(name, ca, cert) };
  };
  return paths.length === 0 ? [] : [{ name, title, paths, load }];
}

export function shardSecrets({ name, tls, endpoints }: ShardSettings): Secret[] {
  if (!endpoints.some((endpoint) => /^https:/i.test(endpoint))) return [];
  const ca = tls?.ca ?? (process.env['GRPC_DEFAULT_SSL_ROOTS_FILE_PATH'] || undefined);
  return tlsSecrets(`shard-${name}`, `TLS setup of shard ${name}`, [ca, tls?.cert, tls?.key]);
}

export function postgresSecrets(url: string): Secret[] {
  const query = new URLSearchParams(url.split('?').at(-1));
  const files = ['sslrootcert', 'sslcert', 'sslkey'].map((name) => query.get(name) || undefined);
  const afterFailure = 'so new connections fail';
  return tlsSecrets('postgres', 'TLS setup of PostgreSQL', files).map((one) => ({ ...one, afterFailure }));
}

export function kafkaSecrets(kafka: KafkaSettings | undefined): Secret[] {
  if (kafka?.files === undefined) return [];
  const load: Secret['load'] = () => {
    const { ca, client } = readKafkaAgain(kafka);
    return { expiries: expiriesOf('kafka', ca, client?.cert) };
  };
  return [{ name: 'kafka', title: 'access to Kafka', paths: given(Object.values(kafka.files)), load }];
}

/** Returns the settings with the current content of their files. @throws Error if those are unusable */
export function readKafkaAgain(kafka: KafkaSettings): KafkaSettings {
  if (kafka.files === undefined) return kafka;
  const { ca, login, cert: certPath, key: keyPath } = kafka.files;
  const current = readKafka(kafka.brokers, ca, login, { certPath, keyPath, compression: kafka.compression });
  checkComplete(current.ca);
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
