/** A real Kafka broker for tests, with data in a temporary folder and on free ports of 127.0.0.1. */
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { networkInterfaces, tmpdir } from 'node:os';
import { join } from 'node:path';
import {
  AclOperations,
  AclPermissionTypes,
  Admin,
  ResourcePatternTypes,
  ResourceTypes,
} from '@platformatic/kafka';
import { freePorts } from '../../src/cli/dev/servers/ports.ts';
import { provideProgram } from '../../src/cli/dev/programs/table.ts';
import { KafkaServer } from '../../src/cli/dev/servers/kafka.ts';

export interface KafkaOptions {
  /** Opens a second listener, with TLS and the login mechanisms PLAIN and OAUTHBEARER, and a third for client certificates. */
  readonly secure?: {
    /** In PEM, the key in PKCS 8. */
    readonly cert: string;
    readonly key: string;
    readonly username: string;
    readonly password: string;
    /** The one client certificate that is trusted, in PEM. */
    readonly clientCert: string;
  };
  /** Additional lines for server.properties. */
  readonly lines?: readonly string[];
}

/** Makes the broker check ACLs. A resource without ACLs is open to everybody. */
export const WITH_ACLS = [
  'authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer',
  'allow.everyone.if.no.acl.found=true',
];

/** Some containers have no IPv6. */
const HAS_IPV6 = Object.values(networkInterfaces()).some((all) =>
  all?.some(({ address }) => address === '::1'),
);

export class TestKafka {
  /** HOST:PORT of the listener with TLS and login, if there is one. */
  readonly secureAddress: string;
  /** HOST:PORT of the listener for client certificates, if there is one. It is on IPv6 if the machine has that. */
  readonly mutualAddress: string;
  private readonly folder: string;
  private readonly server: KafkaServer;

  private constructor(folder: string, server: KafkaServer, securePort: number, mutualAddress: string) {
    this.mutualAddress = mutualAddress;
    this.folder = folder;
    this.server = server;
    this.secureAddress = `127.0.0.1:${securePort}`;
  }

  /** One broker with Holdfast's topics, as `holdfast up` starts it. */
  static async start(options: KafkaOptions = {}): Promise<TestKafka> {
    const broker = await TestKafka.startEmpty(options);
    await broker.server.createTopics().catch(async (error: unknown) => {
      await broker.stop();
      throw error;
    });
    return broker;
  }

  /** One broker without topics. */
  static async startEmpty(options: KafkaOptions = {}): Promise<TestKafka> {
    return (await TestKafka.startCluster(1, options))[0];
  }

  /** The cluster has no topics. */
  static async startCluster(count: number, options: KafkaOptions): Promise<TestKafka[]> {
    const brokers = await TestKafka.prepareCluster(count, options);
    const starts = await Promise.allSettled(brokers.map((broker) => broker.restart()));
    const failed = starts.find((start) => start.status === 'rejected');
    if (failed === undefined) return brokers;
    await Promise.all(brokers.map((broker) => broker.stop()));
    throw failed.reason;
  }

  /** Returns brokers that `restart` starts. Each is also a controller, so none responds before a majority runs. */
  static async prepareCluster(count: number, { lines = [], ...options }: KafkaOptions): Promise<TestKafka[]> {
    const controllers = await freePorts(count);
    const voters = controllers.map((port, i) => `${i + 1}@127.0.0.1:${port}`);
    const common = [
      `controller.quorum.voters=${voters.join()}`,
      `offsets.topic.replication.factor=${count}`,
      ...lines,
    ];
    return Promise.all(
      controllers.map((port, i) =>
        TestKafka.prepare(port, { ...options, lines: [`node.id=${i + 1}`, ...common] }),
      ),
    );
  }

  private static async prepare(controller: number, { secure, lines = [] }: KafkaOptions): Promise<TestKafka> {
    const { path } = await provideProgram('kafka');
    const folder = await mkdtemp(join(tmpdir(), 'holdfast-test-kafka-'));
    const [broker, secured, mutual] = await freePorts(3);
    const mutualAddress = `${HAS_IPV6 ? '[::1]' : '127.0.0.1'}:${mutual}`;
    // The default of 50 partitions delays the first consumer by seconds.
    const settings = ['offsets.topic.num.partitions=1', ...lines];
    if (secure !== undefined) {
      await writeFile(join(folder, 'store.pem'), `${secure.key}\n${secure.cert}`);
      await writeFile(join(folder, 'trusted.pem'), secure.clientCert);
      settings.push(...securely(folder, { broker, controller, secured }, mutualAddress, secure));
    }
    const server = new KafkaServer(path, folder, { broker, controller }, settings);
    return new TestKafka(folder, server, secured, mutualAddress);
  }

  /** HOST:PORT of the listener without TLS and login. */
  get address(): string {
    return this.server.address;
  }

  get pid(): number | undefined {
    return this.server.pid;
  }

  /** Runs `work` with an admin client. */
  async administer<Result>(work: (admin: Admin) => Promise<Result>): Promise<Result> {
    const admin = new Admin({ clientId: 'operator', bootstrapBrokers: [this.address] });
    return work(admin).finally(() => admin.close());
  }

  /** Denies everybody an operation. Returns a function that allows it again. Needs `WITH_ACLS`. */
  async deny(
    operation: 'READ' | 'WRITE',
    type: 'TOPIC' | 'GROUP',
    name: string,
  ): Promise<() => Promise<unknown>> {
    const resource = {
      resourceType: ResourceTypes[type],
      resourceName: name,
      resourcePatternType: ResourcePatternTypes.LITERAL,
    };
    const everybody = { ...resource, principal: 'User:*', host: '*' };
    const acls = [
      { ...everybody, operation: AclOperations.ALL, permissionType: AclPermissionTypes.ALLOW },
      { ...everybody, operation: AclOperations[operation], permissionType: AclPermissionTypes.DENY },
    ];
    await this.administer((admin) => admin.createAcls({ creations: acls }));
    return () => this.administer((admin) => admin.deleteAcls({ filters: acls }));
  }

  /** Starts the broker again, with the same data and ports, and waits until it responds. */
  restart(): Promise<void> {
    return this.server.start();
  }

  /** Simulates a crash. The data stays on disk. */
  kill(): Promise<void> {
    return this.server.kill();
  }

  /** Stops the broker after it has handed over its partitions. The data stays on disk. */
  shutDown(): Promise<void> {
    return this.server.stop();
  }

  /** Freezes the broker: connections stay open, but requests get no response. */
  pause(): void {
    this.server.pause();
  }

  resume(): void {
    this.server.resume();
  }

  /** Stops the broker and deletes its data. */
  async stop(): Promise<void> {
    await this.server.stop();
    await rm(this.folder, { recursive: true, force: true, maxRetries: 3 });
  }
}

/** Returns the settings for the secure listeners. Some of them override the defaults. */
function securely(
  folder: string,
  { broker, controller, secured }: Record<'broker' | 'controller' | 'secured', number>,
  mutualAddress: string,
  { username, password }: NonNullable<KafkaOptions['secure']>,
): string[] {
  const login = `username="${username}" password="${password}" user_${username}="${password}"`;
  const open = `PLAINTEXT://127.0.0.1:${broker},SASL_SSL://127.0.0.1:${secured},SSL://${mutualAddress}`;
  return [
    `listeners=${open},CONTROLLER://127.0.0.1:${controller}`,
    `advertised.listeners=${open}`,
    'sasl.enabled.mechanisms=PLAIN,OAUTHBEARER',
    // Kafka's default validator accepts unsigned tokens that have not expired.
    'listener.name.sasl_ssl.oauthbearer.sasl.jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required unsecuredLoginStringClaim_sub="broker";',
    'listener.name.ssl.ssl.client.auth=required',
    'ssl.truststore.type=PEM',
    `ssl.truststore.location=${folder}/trusted.pem`,
    `listener.name.sasl_ssl.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required ${login};`,
    'ssl.keystore.type=PEM',
    `ssl.keystore.location=${folder}/store.pem`,
  ];
}
