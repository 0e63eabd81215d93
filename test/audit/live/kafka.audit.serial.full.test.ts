/** The audit trail in a real Kafka, while owners, publishers and the broker are killed. */
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { type AddressInfo, createServer as createTcpServer } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { Consumer, MessagesStreamModes, stringDeserializers } from '@platformatic/kafka';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type SelfSigned, selfSigned } from '../../../harness/servers/self-signed.ts';
import { type AuditEvent, hashOfEvent, parseEvent } from '../../../src/audit/event.ts';
import { AUDIT_TOPIC, KafkaProducer } from '../../../src/audit/kafka/producer.ts';
import { REJECTIONS_TOPIC } from '../../../src/audit/kafka/rejections.ts';
import { HEADS_TOPIC, readSignedHeads, type SignedHeads } from '../../../src/audit/signed-heads.ts';
import { verifySlot } from '../../../src/audit/verify.ts';
import { holdfast } from '../../cli/command.ts';
import { type Authority, createAuthority } from '../../../src/cli/dev/local-authority.ts';
import { type KafkaSettings, readKafka } from '../../../src/platform/config/kafka.ts';
import { HttpClient } from '../../e2e/http.ts';
import { etcdMissing } from '../../servers/missing/etcd.ts';
import { type EtcdCluster, startTestEtcd } from '../../../harness/servers/etcd.ts';
import { temporaryFolder } from '../../../harness/servers/holdfast.ts';
import { kafkaMissing } from '../../servers/missing/kafka.ts';
import { TestKafka, WITH_ACLS } from '../../../harness/servers/kafka.ts';
import { type ManagedProcess, Processes } from '../../../harness/servers/processes.ts';
import { LATEST_RELEASE, provideRelease } from '../../../harness/servers/release.ts';
import { until } from '../../../harness/patience.ts';

const PASSWORD = 'only for tests';
const WAIT = { timeout: 100_000, interval: 200 };

interface Received {
  readonly event: AuditEvent;
  readonly text: string;
}

function newConsumer(address: string): Consumer<string, string, string, string> {
  return new Consumer({
    clientId: 'test',
    groupId: `test-${Date.now()}`,
    bootstrapBrokers: [address],
    deserializers: stringDeserializers,
    autocreateTopics: true,
  });
}

/** Collects events as a consumer would, keeping the first copy of each. */
class Reader {
  readonly events: Received[] = [];
  duplicates = 0;
  private readonly ids = new Set<string>();
  private readonly consumer: Consumer<string, string, string, string>;

  constructor(address: string) {
    this.consumer = newConsumer(address);
  }

  /** @param cluster only the events of this cluster are kept */
  async read(cluster = ''): Promise<void> {
    const stream = await this.consumer.consume({ topics: [AUDIT_TOPIC], mode: MessagesStreamModes.EARLIEST });
    stream.on('data', ({ key, value }) => {
      const event = parseEvent(value);
      if (!event.id.startsWith(cluster)) return;
      expect(key).toBe(event.lock ?? `slot ${event.slot}`);
      if (this.ids.has(event.id)) this.duplicates++;
      else this.events.push({ event, text: value });
      this.ids.add(event.id);
    });
    stream.on('error', () => undefined);
  }

  /** Checks each slot in the order of arrival. Returns the fencing tokens that are held, by lock. */
  verify(): Map<string, number> {
    const bySlot = new Map<number, string[]>();
    for (const { event, text } of this.events)
      bySlot.set(event.slot, [...(bySlot.get(event.slot) ?? []), text]);
    const held = new Map<string, number>();
    for (const texts of bySlot.values()) {
      const { problems, holders } = verifySlot(texts);
      expect(problems).toEqual([]);
      for (const { lock, fencingToken } of holders.values()) held.set(lock, fencingToken);
    }
    return held;
  }

  async close(): Promise<void> {
    await this.consumer.close(true);
  }
}

/** Acquires 300 new locks, and adds their fencing tokens to `tokens`. */
async function grantMany({ url }: ManagedProcess, tokens: Map<string, number>): Promise<void> {
  const names = Array.from({ length: 300 }, (_, i) => `shared-${tokens.size + i}`);
  const ops = names.map((name) => ({ op: 'acquire', name, ttlMs: 3_600_000 }));
  const headers = { 'content-type': 'application/json' };
  const response = await fetch(`${url}/v1/batch`, {
    method: 'POST',
    headers,
    body: JSON.stringify({ ops }),
  });
  const { results } = (await response.json()) as { results: { fencingToken: number }[] };
  for (const [i, name] of names.entries()) tokens.set(name, results[i].fencingToken);
}

describe.skipIf(etcdMissing || kafkaMissing)('the audit trail in Kafka', () => {
  let folder: Awaited<ReturnType<typeof temporaryFolder>>;
  let etcd: EtcdCluster;
  let kafka: TestKafka;
  let authority: Authority;
  let client: SelfSigned;
  let processes: Processes;
  let reader: Reader;
  let isOver = false;
  let load: Promise<void>[] = [];
  /** Fencing tokens of granted locks that were not released. */
  const kept = new Map<string, number>();
  let granted = 0;

  beforeAll(async () => {
    folder = await temporaryFolder();
    authority = await createAuthority(Date.now());
    client = await selfSigned('holdfast');
    const login = { username: 'holdfast', password: PASSWORD };
    const secure = { ...(await authority.issue()), ...login, clientCert: client.cert };
    [etcd, kafka] = await Promise.all([startTestEtcd(), TestKafka.start({ secure, lines: WITH_ACLS })]);
    await kafka.administer((admin) => admin.createTopics({ topics: ['holdfast.test'] }));
    const args = ['--kafka', kafka.address, '--audit', 'audit'];
    processes = await Processes.start({ count: 2, etcd: [etcd.endpoints], folder: folder.path, args });
  });
  afterAll(async () => {
    isOver = true;
    await Promise.all(load);
    await reader?.close();
    await processes?.kill();
    await kafka?.stop();
    await etcd?.stop();
    await folder.remove();
  });

  async function startLoad(): Promise<void> {
    load = [0, 1, 2, 3].map(async (worker) => {
      const http = new HttpClient(processes.places[1].url);
      for (let n = 0; !isOver; n++) {
        const name = `load-${worker}-${n}`;
        const taken = await http.acquire(name, { ttlMs: 3_600_000 }).catch(() => undefined);
        if (taken?.status !== 201) continue;
        granted++;
        const released =
          n % 10 > 0 && (await http.release(name, taken.body.lockToken).catch(() => undefined));
        if (n % 10 === 0) kept.set(name, taken.body.fencingToken);
        else if (released === undefined) continue;
      }
    });
    await until(() => expect(granted).toBeGreaterThan(100), WAIT);
  }

  /** The longest of all processes. */
  async function stuckSeconds(): Promise<number> {
    const pages = await Promise.all(
      processes.places.map(async ({ url }) => (await fetch(`${url}/metrics`)).text()),
    );
    return Math.max(
      ...pages.map((page) => Number(/^holdfast_audit_stuck_seconds\{stage="kafka"\} (.*)$/m.exec(page)![1])),
    );
  }

  /** The first messages of a topic. */
  async function firstOf(topic: string, count: number): Promise<string[]> {
    const values: string[] = [];
    const consumer = newConsumer(kafka.address);
    const stream = await consumer.consume({ topics: [topic], mode: MessagesStreamModes.EARLIEST });
    for await (const { value } of stream) if (values.push(value) === count) break;
    await consumer.close(true);
    return values;
  }

  describe('with other settings', () => {
    const file = async (name: string, text: string): Promise<string> => {
      await writeFile(join(folder.path, name), text);
      return join(folder.path, name);
    };
    const plain = (more: Partial<KafkaSettings> = {}): KafkaSettings => ({
      ...readKafka([kafka.address], undefined, undefined),
      ...more,
    });
    const withLogin = async (text: string): Promise<KafkaSettings> =>
      readKafka([kafka.secureAddress], await file('ca.pem', authority.cert), await file('login.yaml', text));
    const send = async (settings: KafkaSettings, topic = 'holdfast.test', value = 'b'): Promise<void> => {
      const producer = new KafkaProducer(settings);
      await producer.sendMessages([{ topic, key: 'a', value }]).finally(() => producer.close());
    };
    /** A busy machine can make a login time out, which the service would retry too. */
    const rejects = (settings: KafkaSettings, why: string | RegExp, ...more: string[]): Promise<unknown> =>
      until(() => expect(send(settings, ...more)).rejects.toThrow(why), WAIT);
    const tokenFor = (seconds: number): string => {
      const now = Math.floor(Date.now() / 1_000);
      const parts = [{ alg: 'none' }, { sub: 'holdfast', iat: now - 7_200, exp: now + seconds }];
      return `${parts.map((part) => Buffer.from(JSON.stringify(part)).toString('base64url')).join('.')}.`;
    };

    it('logs in with a password over TLS, and names the setting that is wrong', async () => {
      const good = await withLogin(`mechanism: plain\nusername: holdfast\npassword: ${PASSWORD}`);
      await until(() => send(good), WAIT);
      await rejects(
        await withLogin('mechanism: plain\nusername: holdfast\npassword: other'),
        'check kafka-login',
      );
      await rejects({ ...good, ca: client.cert }, 'check kafka-ca');
    });

    it('logs in with OAUTHBEARER, with the current token of a file', async () => {
      await file('token', `${tokenFor(-3_600)}\n`);
      const settings = await withLogin('mechanism: oauthbearer\ntoken-file: token');
      await rejects(settings, /rejected the token.*check kafka-login/);
      await file('token', tokenFor(3_600));
      await until(() => send(settings), WAIT);
    });

    it('gets its token from a provider, and caches it', async ({ onTestFinished }) => {
      let issued = 0;
      const provider = createServer(async (request, response) => {
        const isKnown =
          request.headers.authorization === `Basic ${btoa('holdfast:a%20b')}` &&
          (await text(request)) === 'grant_type=client_credentials&scope=kafka';
        if (isKnown) issued++;
        const body = isKnown
          ? { access_token: tokenFor(3_600), expires_in: 3_600 }
          : { error: 'invalid_client' };
        response.writeHead(isKnown ? 200 : 401).end(JSON.stringify(body));
      }).listen(0, '127.0.0.1');
      onTestFinished(() => void provider.close());
      await once(provider, 'listening');
      const url = `http://127.0.0.1:${(provider.address() as AddressInfo).port}/token`;
      const login = `mechanism: oauthbearer\ntoken-url: ${url}\nscope: kafka\nclient-id: holdfast\nclient-secret:`;
      await rejects(await withLogin(`${login} wrong`), 'status 401, invalid_client');
      const settings = await withLogin(`${login} a b`);
      await until(() => send(settings), WAIT);
      const before = issued;
      await until(() => send(settings), WAIT);
      expect(issued).toBe(before);
    });

    it('presents a client certificate, to a broker on IPv6', async () => {
      const paths = {
        certPath: await file('client.pem', client.cert),
        keyPath: await file('client.key', client.key),
      };
      const settings = readKafka(
        [kafka.mutualAddress],
        await file('ca.pem', authority.cert),
        undefined,
        paths,
      );
      await until(() => send(settings), WAIT);
      await rejects({ ...settings, client: undefined }, 'kafka-cert');
    });

    it('skips a first broker that is hung', async ({ onTestFinished }) => {
      const hung = createTcpServer((socket) => socket.resume().on('error', () => {})).listen(0, '127.0.0.1');
      onTestFinished(() => void hung.close());
      await once(hung, 'listening');
      const brokers = [`127.0.0.1:${(hung.address() as AddressInfo).port}`, kafka.address];
      await until(() => send(plain({ brokers })), WAIT);
    });

    it('names a missing permission, and a size limit that one message exceeds', async () => {
      const configs = [{ name: 'max.message.bytes', value: '1000' }];
      await kafka.administer((admin) => admin.createTopics({ topics: ['small', 'closed'], configs }));
      await kafka.deny('WRITE', 'TOPIC', 'closed');
      await rejects(plain(), 'the permission Write on the topic closed is missing', 'closed');
      await rejects(
        plain({ compression: 'none' }),
        'max.message.bytes of the topic small',
        'small',
        'x'.repeat(2_000),
      );
    });
  });

  it('counts rejections on a topic of their own', async () => {
    const http = new HttpClient(processes.places[0].url);
    await http.acquire('busy', { owner: 'first' });
    expect((await http.acquire('busy', { owner: 'second' })).status).toBe(409);
    const { lossy, counts, samples } = JSON.parse((await firstOf(REJECTIONS_TOPIC, 1))[0]);
    expect({ lossy, counts }).toEqual({
      lossy: true,
      counts: { lock_held: 1, forbidden: 0, rate_limited: 0 },
    });
    expect(samples).toEqual([{ code: 'lock_held', lock: 'busy', owner: 'second' }]);
  });

  it('has no gaps and no invented events, although processes and the broker are killed under load', async () => {
    const [first] = processes.places;
    await startLoad();
    // The first signature precedes the first event only if Kafka is up at that time.
    await firstOf(HEADS_TOPIC, 1);
    await kafka.kill();
    await until(async () => expect(await stuckSeconds()).toBeGreaterThan(0), WAIT);
    await first.kill();
    const before = granted;
    await first.start();
    await until(() => expect(granted).toBeGreaterThan(before + 50), WAIT);
    await kafka.restart();
    reader = new Reader(kafka.address);
    await reader.read();
    await processes.settled();
    isOver = true;
    await Promise.all(load);
    const all = [...kept.keys()];
    await until(() => {
      const arrived = new Set(reader.events.map(({ event }) => event.lock));
      expect(all.filter((lock) => !arrived.has(lock))).toEqual([]);
    }, WAIT);
    await until(async () => expect(await stuckSeconds()).toBe(0), WAIT);
    const held = reader.verify();
    for (const [lock, fencingToken] of kept) expect(held.get(lock)).toBe(fencingToken);
    // Half of the slots belong to the process that the requests did not go to.
    for (const { event } of reader.events)
      if (event.event === 'granted') expect(event.address).toBe('127.0.0.1');
    // The first signature is from before the first event.
    const signed = readSignedHeads((await firstOf(HEADS_TOPIC, 1))[0]);
    expect(signed).toMatchObject({ cluster: reader.events[0].event.id.split('/')[0], heads: new Map() });
    // Each process also has the whole log.
    for (const { url, folder: own } of processes.places) {
      const verified = await until(async () => {
        const result = await holdfast(['audit', 'verify', '--url', url, '--audit', join(own, 'audit')], own);
        return !result.stderr.includes('did not catch up') && result;
      }, WAIT);
      expect(verified).toMatchObject({ code: 0, stderr: '' });
      expect(Number(/^\d+/.exec(verified.stdout))).toBeGreaterThan(granted);
    }
  });

  it('is shared, and stays whole through an upgrade from the previous release, a failover, moves and a rollback', async ({
    onTestFinished,
  }) => {
    await processes.kill();
    await reader?.close();
    const [{ path: release }, ...etcds] = await Promise.all([
      provideRelease(LATEST_RELEASE),
      startTestEtcd(),
      startTestEtcd(),
    ]);
    onTestFinished(async () => void (await Promise.all(etcds.map((one) => one.stop()))));
    processes = await Processes.start({
      count: 3,
      etcd: etcds.map(({ endpoints }) => endpoints),
      folder: join(folder.path, 'upgrade'),
      program: release,
      args: ['--kafka', kafka.address, '--workers', '1', '--request-timeout-ms', '60000'],
    });
    const { places } = processes;
    const [first, second, third] = places;
    const { cluster } = (await (await fetch(`${first.url}/v1/shards?brief=true`)).json()) as {
      cluster: string;
    };
    reader = new Reader(kafka.address);
    await reader.read(cluster);
    const tokens = new Map<string, number>();
    const grant = (place: ManagedProcess): Promise<void> => grantMany(place, tokens);
    const allArrived = (): Promise<unknown> => until(() => expect(reader.verify()).toEqual(tokens), WAIT);
    const restartAll = async (program: string | undefined): Promise<void> => {
      for (const place of places) {
        await grant(place);
        await place.stop();
        place.program = program;
        await place.start('--allow-rollback');
        await processes.settled();
      }
    };
    await restartAll(undefined);
    await allArrived();
    await expectShared(() => grant(first).then(allArrived));

    await grant(second);
    await third.kill();
    const shards = etcds.map(({ endpoints }, i) => ({
      name: `s${i}`,
      engine: 'etcd',
      endpoints,
      weight: i,
    }));
    await writeFile(join(folder.path, 'drained.yaml'), JSON.stringify({ shards }));
    await third.start('--allow-rollback');
    await processes.settled();
    const apply = ['shards', 'apply', '--shards', 'drained.yaml', '--url', first.url, '--rate', '10000'];
    const [applied] = await Promise.all([holdfast(apply, folder.path), grant(first)]);
    expect(applied).toMatchObject({ code: 0 });
    await grant(second);
    await allArrived();

    await restartAll(release);
    await grant(first);
    await allArrived();
    await expectSigned(cluster);
  });

  /** At least one process per shard publishes a fair part of the 300 events that `grant` causes. */
  async function expectShared(grant: () => Promise<unknown>): Promise<void> {
    const { places } = processes;
    const published = (): Promise<number[]> =>
      Promise.all(
        places.map(({ url }) =>
          fetch(`${url}/metrics`).then(async (page) =>
            Number(/^holdfast_audit_published_total (.*)$/m.exec(await page.text())![1]),
          ),
        ),
      );

    await until(async () => {
      const before = await published();
      await grant();
      const shares = (await published()).map((count, i) => count - before[i]);
      expect(shares[0] + shares[1] + shares[2]).toBeGreaterThanOrEqual(300);
      expect(shares.filter((count) => count > 50).length).toBeGreaterThanOrEqual(2);
    }, WAIT);
  }

  async function expectSigned(cluster: string): Promise<void> {
    // A signature of the shared publishers covers all shares, and shows a chain that was cut short.
    const hashes = new Set(reader.events.map(({ text: json }) => hashOfEvent(json)));
    const signed = await firstSignedWith(cluster, 1_000);
    for (const { hash } of signed.values()) expect(hashes).toContain(hash);
    const [[slot, { hash }]] = signed;
    const texts = reader.events.filter(({ event }) => event.slot === slot).map((one) => one.text);
    const covered = texts.slice(0, texts.findIndex((json) => hashOfEvent(json) === hash) + 1);
    expect(verifySlot(covered, hash).problems).toEqual([]);
    expect(verifySlot(covered.slice(0, -1), hash).problems).not.toEqual([]);
  }

  async function firstSignedWith(cluster: string, slots: number): Promise<SignedHeads['heads']> {
    const consumer = newConsumer(kafka.address);
    try {
      const stream = await consumer.consume({ topics: [HEADS_TOPIC], mode: MessagesStreamModes.EARLIEST });
      for await (const { value } of stream) {
        const signed = readSignedHeads(value);
        if (signed.cluster === cluster && signed.heads.size >= slots) return signed.heads;
      }
      throw new Error('the topic of the heads has ended');
    } finally {
      await consumer.close(true);
    }
  }
});
