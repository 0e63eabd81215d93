/** A Kafka on 127.0.0.1 (KRaft: broker and controller in one process), for `holdfast up --full` and the tests. */
import { execFile } from 'node:child_process';
import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { Admin } from '@platformatic/kafka';
import { AUDIT_TOPIC } from '../../../audit/kafka/event-batch.ts';
import { REJECTIONS_TOPIC } from '../../../audit/kafka/rejections.ts';
import { BROKERS_DEFAULTS, createTopic } from '../../../audit/kafka/topics.ts';
import { HEADS_TOPIC } from '../../../audit/signed-heads.ts';
import { Supervisor, type Launch } from './supervisor.ts';

/** Less JIT compilation and one GC thread shorten the start, and leave CPU time to the other servers. */
const QUICK_START = ['-XX:TieredStopAtLevel=1', '-XX:+UseSerialGC'];
/** Kafka requires 22 characters of base64url. */
const CLUSTER_ID = 'aG9sZGZhc3QtdGVzdC0wMA';

export interface KafkaPorts {
  readonly broker: number;
  readonly controller: number;
}

export class KafkaServer extends Supervisor {
  /** HOST:PORT */
  readonly address: string;

  /**
   * @param libraries the folder with Kafka's Java libraries
   * @param folder for the data and the log
   * @param lines for server.properties; they override the defaults
   */
  constructor(libraries: string, folder: string, ports: KafkaPorts, lines: readonly string[] = []) {
    const address = `127.0.0.1:${ports.broker}`;
    super({
      name: `Kafka at ${address}`,
      log: join(folder, 'kafka.log'),
      prepare: () => prepare(libraries, folder, [...defaults(folder, ports), ...lines]),
      isReady: () => listsTopics(address),
    });
    this.address = address;
  }

  /** Without its topics, the service would first wait a minute for more brokers. */
  async createTopics(): Promise<void> {
    const connection = { clientId: 'holdfast', bootstrapBrokers: [this.address] };
    for (const topic of [AUDIT_TOPIC, HEADS_TOPIC, REJECTIONS_TOPIC])
      await createTopic(connection, topic, BROKERS_DEFAULTS);
  }
}

/** Writes the settings, and formats the storage at the first start. */
async function prepare(libraries: string, folder: string, lines: readonly string[]): Promise<Launch> {
  mkdirSync(folder, { recursive: true, mode: 0o700 });
  const settings = join(folder, 'server.properties');
  writeFileSync(settings, `${lines.join('\n')}\n`);
  const java = [...QUICK_START, '-cp', join(libraries, '*')];
  if (!existsSync(join(folder, 'data', 'meta.properties'))) {
    const format = ['kafka.tools.StorageTool', 'format', '-t', CLUSTER_ID, '-c', settings];
    await promisify(execFile)('java', [...java, ...format]);
  }
  return { command: 'java', args: ['-Xmx512m', ...java, 'kafka.Kafka', settings], cwd: folder };
}

async function listsTopics(address: string): Promise<boolean> {
  const admin = new Admin({ clientId: 'holdfast', bootstrapBrokers: [address], retries: 0, timeout: 2_000 });
  await admin.listTopics({}).finally(() => admin.close());
  return true;
}

function defaults(folder: string, { broker, controller }: KafkaPorts): string[] {
  return [
    'process.roles=broker,controller',
    'node.id=1',
    `listeners=PLAINTEXT://127.0.0.1:${broker},CONTROLLER://127.0.0.1:${controller}`,
    `advertised.listeners=PLAINTEXT://127.0.0.1:${broker}`,
    'controller.listener.names=CONTROLLER',
    'listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT,SSL:SSL,SASL_SSL:SASL_SSL',
    `controller.quorum.voters=1@127.0.0.1:${controller}`,
    `log.dirs=${folder}/data`,
    'offsets.topic.replication.factor=1',
    'transaction.state.log.replication.factor=1',
    'transaction.state.log.min.isr=1',
    'group.initial.rebalance.delay.ms=0',
  ];
}
