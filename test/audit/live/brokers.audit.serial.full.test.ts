/** The service and a sink on three real brokers, with the commands of audit.md, while each broker stops in turn. */
import { spawn } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { ConfigResourceTypes } from '@platformatic/kafka';
import { Client } from 'pg';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { AUDIT_TOPIC } from '../../../src/audit/kafka/event-batch.ts';
import { HEADS_TOPIC } from '../../../src/audit/signed-heads.ts';
import { verifySlot } from '../../../src/audit/verify.ts';
import { createAuthority } from '../../../src/cli/dev/local-authority.ts';
import { freePorts } from '../../../src/cli/dev/servers/ports.ts';
import { HttpClient } from '../../e2e/http.ts';
import { until } from '../../../harness/patience.ts';
import { startTestEtcd } from '../../../harness/servers/etcd.ts';
import { pause, ROOT, temporaryFolder } from '../../../harness/servers/holdfast.ts';
import { TestKafka } from '../../../harness/servers/kafka.ts';
import { etcdMissing } from '../../servers/missing/etcd.ts';
import { kafkaMissing } from '../../servers/missing/kafka.ts';
import { postgresMissing } from '../../servers/missing/postgres.ts';
import { startPostgres } from '../../../harness/servers/postgres.ts';
import { Processes } from '../../../harness/servers/processes.ts';
import { bySlot } from '../trail-cluster.ts';

const WAIT = { timeout: 150_000, interval: 500 };
const GUIDE = readFileSync(join(ROOT, 'docs/operating/audit.md'), 'utf8');

const stops: (() => unknown)[] = [];
let brokers: TestKafka[];
let processes: Processes;
let database: Client;
let sinkUrl: string;
let sinkOutput = '';
/** The fencing tokens of all acknowledged grants, by lock. */
const granted = new Map<string, number>();

/** Returns the words of the guide that the pattern's group matches, with the addresses of the real brokers. */
function fromGuide(pattern: RegExp): string[] {
  const addressOf = (_: string, node: string, port: string): string =>
    brokers[Number(node) - 1][port === '9093' ? 'secureAddress' : 'address'];
  return pattern
    .exec(GUIDE)![1]
    .replaceAll(/kafka-(\d):(\d+)/g, addressOf)
    .trim()
    .split(' ');
}

/** Also writes the files that the guide's command names. */
async function startBrokers(folder: string): Promise<TestKafka[]> {
  const authority = await createAuthority(Date.now());
  const login = { username: 'holdfast', password: 'only for tests' };
  writeFileSync(join(folder, 'ca.pem'), authority.cert);
  writeFileSync(join(folder, 'kafka.yaml'), JSON.stringify({ mechanism: 'plain', ...login }));
  return TestKafka.startCluster(3, {
    secure: { ...(await authority.issue()), ...login, clientCert: authority.cert },
  });
}

async function startSink(postgresUrl: string): Promise<void> {
  const metrics = `127.0.0.1:${(await freePorts(1))[0]}`;
  const args = [join(ROOT, 'dist/cli/main.js'), ...fromGuide(/^holdfast (audit sink [^#\n]*)/m)];
  const env = { ...process.env, HOLDFAST_POSTGRES: postgresUrl, HOLDFAST_METRICS: metrics };
  const sink = spawn(process.execPath, args, { env });
  for (const stream of [sink.stdout, sink.stderr])
    stream.on('data', (text: Buffer) => (sinkOutput += String(text)));
  stops.push(() => sink.kill('SIGKILL'));
  sinkUrl = `http://${metrics}`;
}

async function whileGranting(work: () => Promise<void>): Promise<void> {
  const http = new HttpClient(processes.places[0].url);
  const grant = async (): Promise<void> => {
    const name = crypto.randomUUID();
    const { status, body } = await http.acquire(name, { ttlMs: 3_600_000 });
    if (status === 201) granted.set(name, body.fencingToken);
  };
  const done = work().then(() => true);
  while (!(await Promise.race([done, pause(50)]))) await grant();
  // So many that every partition gets some.
  for (let i = 0; i < 60; i++) await grant();
}

async function expectArchived(): Promise<void> {
  await until(async () => {
    const query = 'SELECT event::text FROM holdfast_audit.events ORDER BY number, place';
    const { rows } = await database.query<{ event: string }>(query);
    const chains = Array.from(bySlot(rows.map(({ event }) => event)).values(), (texts) => verifySlot(texts));
    const held = new Map(
      chains.flatMap(({ holders }) => Array.from(holders.values(), (one) => [one.lock, one.fencingToken])),
    );
    expect(
      [...granted].filter(([name, token]) => held.get(name) !== token),
      sinkOutput,
    ).toEqual([]);
    expect(chains.flatMap(({ problems }) => problems)).toEqual([]);
  }, WAIT);
}

/** Until then, the next broker to stop would leave too few replicas. */
async function expectInSync(): Promise<void> {
  await until(async () => {
    const { topics } = await brokers[0].administer((admin) => admin.metadata({ topics: [AUDIT_TOPIC] }));
    for (const { isr } of topics.get(AUDIT_TOPIC)!.partitions) expect(isr).toHaveLength(3);
  }, WAIT);
}

async function expectSinkStatus(status: number): Promise<void> {
  await until(async () => expect((await fetch(`${sinkUrl}/readyz`)).status, sinkOutput).toBe(status), WAIT);
}

describe.skipIf(etcdMissing || kafkaMissing || postgresMissing)('three brokers', () => {
  beforeAll(async () => {
    const folder = await temporaryFolder();
    stops.push(() => folder.remove());
    brokers = await startBrokers(folder.path);
    stops.push(() => Promise.all(brokers.map((broker) => broker.kill().then(() => broker.stop()))));
    const [etcd, postgres] = await Promise.all([startTestEtcd(), startPostgres(folder.path)]);
    stops.push(() => Promise.all([etcd.stop(), postgres.stop()]));
    const args = fromGuide(/^npm start -- (--kafka .*)/m).map((word) =>
      /\.(pem|yaml)$/.test(word) ? join(folder.path, word) : word,
    );
    processes = await Processes.start({ count: 2, etcd: [etcd.endpoints], folder: folder.path, args });
    stops.push(() => processes.kill());
    await startSink(postgres.url);
    database = new Client({ connectionString: postgres.url });
    await database.connect();
    stops.push(() => database.end());
  });
  afterAll(async () => {
    for (const stop of stops.reverse()) await stop();
  });

  it('make the sink ready before the first event', () => expectSinkStatus(200));

  it('get the topics that the guide recommends', async () => {
    const topics = [AUDIT_TOPIC, HEADS_TOPIC];
    const found = await until(() => brokers[0].administer((admin) => admin.metadata({ topics })), WAIT);
    const configs = Array.from(GUIDE.matchAll(/--config (\S+)=(\S+)/g), ([, name, value]) => ({
      name,
      value,
    }));
    for (const topic of topics) {
      const { partitions } = found.topics.get(topic)!;
      expect(partitions).toHaveLength(Number(fromGuide(/--partitions (\d+)/)));
      expect(partitions[0].replicas).toHaveLength(Number(fromGuide(/--replication-factor (\d+)/)));
      const resources = [{ resourceType: ConfigResourceTypes.TOPIC, resourceName: topic }];
      const [described] = await brokers[0].administer((admin) => admin.describeConfigs({ resources }));
      expect(described.configs).toEqual(
        expect.arrayContaining(configs.map((one) => expect.objectContaining(one))),
      );
    }
  });

  it.each([
    [1, 'shutDown'],
    [2, 'kill'],
    [3, 'shutDown'],
  ] as const)('carry every grant to PostgreSQL while broker %i is down after a %s', async (node, fault) => {
    await whileGranting(expectInSync);
    await whileGranting(() => brokers[node - 1][fault]());
    await expectArchived();
    await whileGranting(() => brokers[node - 1].restart());
  });

  it('leave nothing stuck, and no response misread', async () => {
    await expectArchived();
    await expectSinkStatus(200);
    expect(granted.size).toBeGreaterThan(300);
    for (const { url } of processes.places)
      await until(async () => {
        const metrics = await (await fetch(`${url}/metrics`)).text();
        expect(metrics).toContain('holdfast_audit_stuck_seconds{stage="kafka"} 0\n');
      }, WAIT);
    for (const output of [sinkOutput, ...processes.places.map(({ server }) => server.output)])
      expect(output).not.toContain('Out of bounds');
  });

  it('make the sink unready when all are down', async () => {
    await Promise.all(brokers.map((broker) => broker.kill()));
    await expectSinkStatus(503);
  });
});
