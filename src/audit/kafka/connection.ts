/**
 * How clients connect to Kafka. The library sends its metadata requests to the first broker that accepts a
 * connection, even if that broker is hung. So each new client starts with a broker that has just responded.
 */
import { isIP } from 'node:net';
import { isDeepStrictEqual } from 'node:util';
import {
  type BaseOptions,
  type Broker,
  type ClusterMetadata,
  Connection,
  type ConnectionOptions,
  type ConnectionPool,
} from '@platformatic/kafka';
import { apiVersionsV3 } from '@platformatic/kafka/apis';
import { parseAddress } from '../../platform/config/urls/address.ts';
import type { KafkaLogin, KafkaSettings } from '../../platform/config/kafka.ts';
import { LIMITS } from '../../platform/limits.ts';
import { withDeadline } from '../../platform/deadline.ts';
import { readKafkaAgain } from '../../platform/secrets/outgoing.ts';
import { causesOf, errorsIn } from './errors.ts';
import { forgetToken, tokenOf } from './token.ts';

const CLIENT_ID = 'holdfast';

const renewals = new WeakMap<KafkaSettings, KafkaSettings>();
const discovered = new WeakMap<KafkaSettings, readonly Broker[]>();

/** Returns the settings with the last usable content of their files. */
function renewed(initial: KafkaSettings): KafkaSettings {
  const last = renewals.get(initial) ?? initial;
  try {
    const current = readKafkaAgain(initial);
    // Tokens are cached by the identity of their source.
    if (isDeepStrictEqual(current, last)) return last;
    renewals.set(initial, current);
    return current;
  } catch {
    // platform/secrets/watcher.ts logs and counts the cause.
    return last;
  }
}

/** Lets later clients use the cluster's other brokers while the configured ones are down. */
export function rememberBrokers(initial: KafkaSettings, { brokers }: ClusterMetadata): void {
  discovered.set(
    initial,
    Array.from(brokers.values(), ({ host, port }) => ({ host, port })),
  );
}

/** Returns the options of a new client. @throws Error: no broker responds; it has the cause for each configured one */
export async function findBroker(initial: KafkaSettings): Promise<BaseOptions> {
  const settings = renewed(initial);
  const configured = settings.brokers.map((address) => parseAddress(address)!);
  const others = (discovered.get(initial) ?? []).filter(
    ({ host, port }) => !configured.some((broker) => broker.host === host && broker.port === port),
  );
  const connections: Connection[] = [];
  const probe = async (broker: Broker, address = broker.host): Promise<BaseOptions> => {
    const options = optionsOf(settings, broker.host);
    const connection = new Connection(CLIENT_ID, options);
    // The pending call fails too, which is what gets reported.
    connection.on('error', () => {});
    connections.push(connection);
    await withDeadline(LIMITS.kafkaTimeoutMs, `no response within ${LIMITS.kafkaTimeoutMs} ms`, async () => {
      await connection.connect(broker.host, broker.port);
      await ping(connection);
    }).catch((error: unknown) => {
      throw new Error(`${address}: ${causesOf(error)}${adviceFor(error)}`);
    });
    const common = { clientId: CLIENT_ID, autocreateTopics: false, timeout: LIMITS.kafkaTimeoutMs };
    const fallbacks = [...configured, ...others].filter((other) => other !== broker);
    return { ...common, ...options, bootstrapBrokers: [broker, ...fallbacks] };
  };
  const tryOthers = (error: unknown): Promise<BaseOptions> =>
    Promise.any(others.map((broker) => probe(broker))).catch(() => {
      throw new Error(`no Kafka broker can be used: ${causesOf(error)}`);
    });
  try {
    return await Promise.any(configured.map((broker, i) => probe(broker, settings.brokers[i]))).catch(
      tryOthers,
    );
  } finally {
    for (const connection of connections) {
      connection.close(() => {});
      connection.socket?.destroy();
    }
  }
}

export async function ping(connection: Connection): Promise<void> {
  await apiVersionsV3.api.async(connection, CLIENT_ID, '1');
}

interface Client {
  readonly connections: ConnectionPool;
  close(force: boolean): Promise<void>;
}

/** Closes a producer or consumer, also if its brokers are gone or hung. */
export async function closeClient(client: Client): Promise<void> {
  const sockets = [...client.connections].map(([, { socket }]) => socket);
  try {
    await withDeadline(LIMITS.kafkaTimeoutMs, 'closing timed out', () => client.close(true));
  } catch {
    // A consumer that cannot leave its group keeps its connections open.
    client.connections.close(() => {});
    for (const socket of sockets) socket?.destroy();
  }
}

function optionsOf({ ca, client, login }: KafkaSettings, host: string): ConnectionOptions {
  const hasTls = ca !== undefined || client !== undefined;
  return {
    connectTimeout: LIMITS.kafkaTimeoutMs,
    requestTimeout: LIMITS.kafkaSendMs,
    // The server name in a TLS handshake must not be an IP address.
    ...(hasTls && { tls: { ...(ca !== undefined && { ca }), ...client }, tlsServerName: isIP(host) === 0 }),
    ...(login && { sasl: saslOf(login) }),
  };
}

function saslOf(login: KafkaLogin): NonNullable<ConnectionOptions['sasl']> {
  if (login.mechanism !== 'OAUTHBEARER') return login;
  const { mechanism, source, extensions } = login;
  return {
    mechanism,
    token: () => tokenOf(source),
    oauthBearerExtensions: extensions,
    // A broker rejects a token with a response that has no error code, only a reason in its body.
    authBytesValidator: (reason, callback) => {
      if (reason.length === 0) return callback(null, reason);
      forgetToken(source);
      callback(new Error(`the broker rejected the token: ${reason.toString().slice(0, 200)}`));
    },
  };
}

function adviceFor(error: unknown): string {
  const errors = errorsIn(error);
  const codes = errors.map(({ code }) => String(code)).join(' ');
  if (/ALERT_(?:CERTIFICATE|BAD_CERTIFICATE|UNKNOWN_CA)/.test(codes))
    return ' (check kafka-cert and kafka-key)';
  if (/CERT|UNABLE_TO_VERIFY/.test(codes)) return ' (check kafka-ca and the host name)';
  if (codes.includes('PLT_KFK_AUTHENTICATION')) return ' (check kafka-login)';
  if (errors.some(({ message }) => message.startsWith('Connection closed')))
    return ' (the listener may require TLS, a client certificate or a login: kafka-ca, kafka-cert, kafka-login)';
  return '';
}
