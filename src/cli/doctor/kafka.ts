/**
 * Checks Kafka's brokers, topics and consumer groups. It uses single requests, because a producer or consumer
 * would create topics and join groups.
 */
import { AclOperations, type BaseOptions, ConfigResourceTypes, Connection } from '@platformatic/kafka';
import { createTopicsV7, describeConfigsV4, heartbeatV4, metadataV9 } from '@platformatic/kafka/apis';
import { GROUP as SINK_GROUP } from '../../audit/archive/intake.ts';
import { GROUP as HEADS_GROUP } from '../../audit/archive/s3/heads.ts';
import { findBroker } from '../../audit/kafka/connection.ts';
import { causesOf, errorsIn } from '../../audit/kafka/errors.ts';
import { AUDIT_TOPIC } from '../../audit/kafka/event-batch.ts';
import { REJECTIONS_TOPIC } from '../../audit/kafka/rejections.ts';
import { BROKERS_DEFAULTS, RECOMMENDED, type TopicLayout } from '../../audit/kafka/topics.ts';
import { HEADS_TOPIC } from '../../audit/signed-heads.ts';
import type { KafkaSettings } from '../../platform/config/kafka.ts';
import { all, Check, type Finding } from '../../platform/finding.ts';
import { LIMITS } from '../../platform/limits.ts';
import type { Setup } from './setup.ts';

const UNREACHABLE = 'start the broker, or correct --kafka and the --kafka-… settings';
const SEE_LOG = "look for the cause in the broker's log";
const UNKNOWN_TOPIC = 3;
const TOPIC_AUTHORIZATION_FAILED = 29;
const INVALID_REPLICATION_FACTOR = 38;
const NOT_CONTROLLER = 41;

type Metadata = metadataV9.MetadataResponse;
type Permission = 'Write' | 'Read';

export async function checkKafka(kafka: KafkaSettings, setup: Setup): Promise<Finding[]> {
  let options: BaseOptions | undefined;
  const reach = (address: string, fix: string): Promise<Finding[]> => {
    const check = new Check('kafka.broker', address);
    return check.run(fix, async () => {
      const found = await findBroker({ ...kafka, brokers: [address] }).catch((error: Error) => {
        throw new Error(error.message.replace(`no Kafka broker can be used: ${address}: `, ''));
      });
      options ??= found;
      return check.ok('connected');
    });
  };
  const findings = await all(kafka.brokers.map((address) => reach(address, UNREACHABLE)));
  if (options === undefined) return findings;
  const connection = new Connection('holdfast', { ...options, requestTimeout: LIMITS.adminCallMs });
  // The pending request fails too, which is what gets reported.
  connection.on('error', () => {});
  const [{ host, port }] = options.bootstrapBrokers as { host: string; port: number }[];
  const rest = await new Check('kafka.topics').run(SEE_LOG, async () => {
    await connection.connect(host, port);
    const needs = needsOf(setup);
    const metadata = await responseOf(metadataV9.api.async(connection, [...needs.keys()], false, true));
    const advertised = metadata.brokers
      .map((broker) => `${broker.host.includes(':') ? `[${broker.host}]` : broker.host}:${broker.port}`)
      .filter((address) => !kafka.brokers.includes(address));
    const groups = setup.isSink ? [SINK_GROUP, ...(setup.s3 === undefined ? [] : [HEADS_GROUP])] : [];
    return all([
      ...advertised.map((address) => reach(address, "correct the broker's advertised.listeners")),
      ...[...needs].map(([topic, permissions]) => checkTopic(connection, metadata, topic, permissions)),
      ...groups.map((group) => checkGroup(connection, group)),
    ]);
  });
  connection.close(() => {});
  return [...findings, ...rest];
}

function needsOf({ isServer, isSink, s3 }: Setup): Map<string, Permission[]> {
  const written = isServer || !isSink ? [AUDIT_TOPIC, HEADS_TOPIC, REJECTIONS_TOPIC] : [];
  const read = isSink ? [AUDIT_TOPIC, ...(s3 === undefined ? [] : [HEADS_TOPIC])] : [];
  const needs = new Map<string, Permission[]>(written.map((topic) => [topic, ['Write']]));
  for (const topic of read) needs.set(topic, [...(needs.get(topic) ?? []), 'Read']);
  return needs;
}

/** The library throws if any part of a response has an error code. This returns such a response. */
async function responseOf<Response>(request: Promise<Response>): Promise<Response> {
  try {
    return await request;
  } catch (error) {
    const response = errorsIn(error).find((one) => one.response !== undefined)?.response;
    if (response === undefined) throw new Error(causesOf(error), { cause: error });
    return response as Response;
  }
}

function checkTopic(
  connection: Connection,
  metadata: Metadata,
  name: string,
  needs: readonly Permission[],
): Promise<Finding[]> {
  const check = new Check('kafka.topic', name);
  return check.run(SEE_LOG, async () => {
    const { errorCode, partitions, topicAuthorizedOperations } = metadata.topics.find(
      (one) => one.name === name,
    )!;
    if (errorCode === UNKNOWN_TOPIC) return checkCreation(check, connection, name);
    if (errorCode !== 0 && errorCode !== TOPIC_AUTHORIZATION_FAILED)
      return check.fail(`the broker responds with error code ${errorCode}`, SEE_LOG);
    const allows = (permission: Permission): boolean =>
      errorCode === 0 &&
      (topicAuthorizedOperations & (1 << AclOperations[permission === 'Read' ? 'READ' : 'WRITE'])) !== 0;
    const missing = needs.filter((permission) => !allows(permission)).join(' and ');
    if (missing !== '')
      return check.fail(`the permission ${missing} is missing`, `grant ${missing} on the topic`);
    const configs = await configsOf(connection, name);
    const replicasMin = Number(configs.get('min.insync.replicas') ?? 1);
    const stuck = partitions.find(
      // A minimum above the number of replicas is reported as a setting, below.
      ({ leaderId, isrNodes, replicaNodes }) =>
        leaderId < 0 || isrNodes.length < Math.min(replicasMin, replicaNodes.length),
    );
    if (stuck !== undefined)
      return check.fail(
        `partition ${stuck.partitionIndex} has too few replicas in sync`,
        'start the missing brokers',
      );
    const replicas = Math.min(...partitions.map(({ replicaNodes }) => replicaNodes.length));
    const problem =
      checkConfigs(check, name, configs, replicas < replicasMin) ?? checkReplicas(check, replicas, metadata);
    return problem ?? check.ok(`${needs.join(' and ')} allowed; partitions: ${partitions.length}`);
  });
}

function checkConfigs(
  check: Check,
  topic: string,
  configs: ReadonlyMap<string, string | null | undefined>,
  lacksReplicas: boolean,
): Finding | undefined {
  if (topic === AUDIT_TOPIC && configs.get('cleanup.policy')?.includes('compact'))
    return check.fail('compaction deletes all but the last event of each lock', 'set cleanup.policy=delete');
  if (lacksReplicas)
    return check.warn(
      'min.insync.replicas exceeds the replicas, so brokers may reject writes',
      'lower it, or add replicas',
    );
  const bytesMax = Number(configs.get('max.message.bytes') ?? Infinity);
  if (bytesMax >= LIMITS.kafkaBatchBytes) return undefined;
  return check.warn(
    `max.message.bytes is ${bytesMax}, so large batches are rejected and must be split`,
    `raise it to ${LIMITS.kafkaBatchBytes} or more`,
  );
}

function checkReplicas(check: Check, replicas: number, { brokers }: Metadata): Finding | undefined {
  if (replicas >= Math.min(RECOMMENDED.replicas, brokers.length)) return undefined;
  return check.warn(
    `has fewer replicas (${replicas}) than the brokers allow, so losing a broker stalls or loses messages`,
    'add replicas with kafka-reassign-partitions.sh, and with three set min.insync.replicas=2',
  );
}

/** Checks whether the first use would create a missing topic. */
async function checkCreation(check: Check, connection: Connection, name: string): Promise<Finding> {
  const recommended = await validateTopic(connection, name, RECOMMENDED);
  const isSmall = recommended.errorCode === INVALID_REPLICATION_FACTOR;
  const { errorCode, errorMessage, replicationFactor } = isSmall
    ? await validateTopic(connection, name, BROKERS_DEFAULTS)
    : recommended;
  if (errorCode === TOPIC_AUTHORIZATION_FAILED)
    return check.fail('does not exist, and the permission Create is missing', 'create the topic');
  // With ZooKeeper, only the controller validates a topic.
  if (errorCode === 0 || errorCode === NOT_CONTROLLER)
    return check.ok(
      isSmall
        ? `does not exist yet; unless more brokers register, the first use creates it after a minute; replicas: ${replicationFactor}`
        : `does not exist yet; the first use creates it; replicas: ${RECOMMENDED.replicas}`,
    );
  return check.fail(`does not exist, and can't be created: ${errorMessage ?? errorCode}`, 'create the topic');
}

async function validateTopic(
  connection: Connection,
  name: string,
  { partitions: numPartitions, replicas: replicationFactor, configs }: TopicLayout,
): Promise<createTopicsV7.CreateTopicsResponse['topics'][number]> {
  const topic = { name, numPartitions, replicationFactor, assignments: [], configs };
  const request = createTopicsV7.api.async(connection, [topic], LIMITS.kafkaTimeoutMs, true);
  return (await responseOf(request)).topics[0];
}

/** Returns nothing without the permission DescribeConfigs, which Holdfast does not need. */
async function configsOf(
  connection: Connection,
  resourceName: string,
): Promise<Map<string, string | null | undefined>> {
  const configurationKeys = ['min.insync.replicas', 'cleanup.policy', 'max.message.bytes'];
  const resources = [{ resourceType: ConfigResourceTypes.TOPIC, resourceName, configurationKeys }];
  const { results } = await responseOf(describeConfigsV4.api.async(connection, resources, false, false));
  return new Map(results[0].configs.map(({ name, value }) => [name, value]));
}

/** A broker checks the permission Read before it rejects the heartbeat of an unknown member. */
function checkGroup(connection: Connection, group: string): Promise<Finding[]> {
  const check = new Check('kafka.group', group);
  return check.run(SEE_LOG, async () => {
    const ids = await heartbeatV4.api.async(connection, group, 0, 'holdfast-doctor', null).then(
      () => [],
      (error: unknown) => {
        const codes = errorsIn(error).flatMap(({ apiId }) => apiId ?? []);
        if (codes.length === 0) throw new Error(causesOf(error));
        return codes;
      },
    );
    if (!ids.some((id) => id === 'GROUP_AUTHORIZATION_FAILED')) return check.ok('Read allowed');
    return check.fail('the permission Read is missing', 'grant Read on the consumer group');
  });
}
