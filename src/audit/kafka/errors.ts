/**
 * Explains errors of the Kafka library. Its own message is a summary such as "metadata failed 2 times"; the cause
 * is several levels down.
 */
import { TopicUnavailable } from './event-batch.ts';

interface KafkaError extends Error {
  readonly code?: unknown;
  readonly canRetry?: boolean;
  readonly errors?: readonly unknown[];
  /** Name of the broker's error code, such as MESSAGE_TOO_LARGE. */
  readonly apiId?: string;
  readonly serverErrorMessage?: string | null;
  /** The response that contained the error. */
  readonly response?: unknown;
}

/** What the client was doing. `group` is absent for a producer. */
export interface KafkaUse {
  readonly topic: string;
  readonly group?: string;
}

/** Returns the error and all errors inside it, outermost first. */
export function errorsIn(error: unknown): KafkaError[] {
  if (!(error instanceof Error)) return [];
  const { errors = [], cause } = error as KafkaError;
  return [error, ...[...errors, cause].flatMap(errorsIn)];
}

export function isTooLarge(error: unknown): boolean {
  return errorsIn(error).some(
    ({ apiId }) => apiId === 'MESSAGE_TOO_LARGE' || apiId === 'RECORD_LIST_TOO_LARGE',
  );
}

/** Whether the same request may succeed later, as after a change of leader. */
export function isTemporary(error: unknown): boolean {
  if (error instanceof TopicUnavailable) return true;
  return errorsIn(error).some(({ canRetry }) => canRetry === true) && !isTooLarge(error);
}

export function noResponseWithin(ms: number): string {
  return `no response from Kafka within ${ms} ms: check the brokers and their advertised.listeners`;
}

export function isUnknownTopic(error: unknown): boolean {
  return errorsIn(error).some(({ message }) => message.startsWith('Unknown topic'));
}

/** Whether the brokers report a state of the topic, which is the same for every client. */
function concernsTopic(error: unknown): boolean {
  const isPassing = errorsIn(error).some(({ apiId, canRetry }) => apiId !== undefined && canRetry === true);
  return isPassing || isTooLarge(error) || isUnknownTopic(error);
}

/** Returns the distinct messages of the innermost errors. */
export function causesOf(error: unknown): string {
  const innermost = errorsIn(error).filter((one) => errorsIn(one).length === 1);
  const messages = innermost.map((one) => (one.serverErrorMessage || one.message).trim());
  return [...new Set(messages)].join('; ') || String(error);
}

/** Returns an error that names the cause and the missing permission or setting. Other errors stay as they are. */
export function explained(error: unknown, use: KafkaUse): Error {
  if (!String((error as KafkaError).code).startsWith('PLT_KFK')) return error as Error;
  const advice = adviceFor(error, use);
  const message = advice === undefined ? causesOf(error) : `${advice} (${causesOf(error)})`;
  // No `cause`: the library's errors contain whole requests and responses.
  return concernsTopic(error) ? new TopicUnavailable(message) : new Error(message);
}

function adviceFor(error: unknown, { topic, group }: KafkaUse): string | undefined {
  const errors = errorsIn(error);
  const has = (id: string): boolean => errors.some(({ apiId }) => apiId === id);
  if (has('GROUP_AUTHORIZATION_FAILED'))
    return `the permission Read on the consumer group ${group} is missing`;
  if (has('TOPIC_AUTHORIZATION_FAILED'))
    return `the permission ${group === undefined ? 'Write' : 'Read'} on the topic ${topic} is missing, or Create if the topic does not exist`;
  if (has('CLUSTER_AUTHORIZATION_FAILED'))
    return `the permission Write on the topic ${topic} is missing, or before Kafka 2.8 IdempotentWrite on the cluster`;
  if (isTooLarge(error)) return `a single message exceeds max.message.bytes of the topic ${topic}: raise it`;
  if (has('INVALID_REPLICATION_FACTOR'))
    return `the topic ${topic} needs more replicas than brokers are running: start the others, or create it yourself`;
  if (has('POLICY_VIOLATION') || has('INVALID_CONFIG'))
    return `the brokers reject the recommended settings of the topic ${topic}: create it yourself`;
  if (has('NOT_ENOUGH_REPLICAS'))
    return `the topic ${topic} has fewer replicas in sync than min.insync.replicas`;
  if (has('UNSUPPORTED_COMPRESSION_TYPE')) return 'the broker rejects the codec: change kafka-compression';
  if (has('UNSUPPORTED_FOR_MESSAGE_FORMAT'))
    return `the broker rejects the codec or the record format: change kafka-compression, or raise message.format.version of the topic ${topic}`;
  if (has('INVALID_SESSION_TIMEOUT')) return "the brokers' group.min.session.timeout.ms is above its default";
  if (isUnknownTopic(error)) return `the topic ${topic} does not exist yet`;
  return undefined;
}
