/** Publishes the backlog that released versions left in their shards, and continues their chains in Kafka. */
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Consumer, MessagesStreamModes, stringDeserializers } from '@platformatic/kafka';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { parseEvent } from '../../../src/audit/event.ts';
import { AUDIT_TOPIC } from '../../../src/audit/kafka/producer.ts';
import { verifySlot } from '../../../src/audit/verify.ts';
import { freePorts } from '../../../src/cli/dev/servers/ports.ts';
import { until } from '../../../harness/patience.ts';
import { type HoldfastServer, startHoldfast } from '../../../harness/servers/holdfast.ts';
import { TestKafka } from '../../../harness/servers/kafka.ts';
import { useFolder } from '../../folder.ts';
import { kafkaMissing } from '../../servers/missing/kafka.ts';
import { HttpClient } from '../http.ts';
import { releasesWith, unpack } from './stored/archives.ts';

const FILE = 'publisher.tar.gz';
const WAIT = { timeout: 100_000, interval: 200 };

let kafka: TestKafka;
beforeAll(async () => {
  if (!kafkaMissing) kafka = await TestKafka.start();
});
afterAll(() => kafka?.stop());

describe.skipIf(kafkaMissing).each(releasesWith(FILE))('the publisher of %s', (release) => {
  const folder = useFolder();
  const names = Array.from({ length: 16 }, (_, i) => `${release}/${i}`);

  async function each({ url }: HoldfastServer, op: 'acquire' | 'release', turn: string): Promise<void> {
    const fields = {
      op,
      lockToken: `token-of-the-${turn}-turn-0123456789`,
      ...(op === 'acquire' && { ttlMs: 600_000 }),
    };
    const { body } = await new HttpClient(url).batch(names.map((name) => ({ ...fields, name })));
    expect(body.results).toMatchObject(names.map(() => ({ status: op === 'acquire' ? 201 : 204 })));
  }

  /** Adds Kafka's events to `known`, without copies, until each lock has this many. */
  async function readEvents(known: readonly string[], perLock: number): Promise<string[]> {
    const texts = new Set(known);
    const consumer = new Consumer({
      clientId: 'test',
      groupId: `test-${Date.now()}`,
      bootstrapBrokers: [kafka.address],
      deserializers: stringDeserializers,
      autocreateTopics: true,
    });
    try {
      const stream = await consumer.consume({ topics: [AUDIT_TOPIC], mode: MessagesStreamModes.EARLIEST });
      stream.on('data', ({ value }) => names.includes(parseEvent(value).lock!) && texts.add(value));
      await until(() => expect([...texts]).toHaveLength(perLock * names.length), WAIT);
      return [...texts];
    } finally {
      await consumer.close(true);
    }
  }

  /** Leaves data/, with the first turn published and the grants of the second in the backlog, and published.json. */
  async function make(program: string, into: string): Promise<void> {
    const start = (broker: string) =>
      startHoldfast({ folder: into, program, args: ['--workers', '1', '--kafka', broker] });
    const first = await start(kafka.address);
    onTestFinished(() => first.kill());
    await each(first, 'acquire', 'first');
    await each(first, 'release', 'first');
    await writeFile(join(into, 'published.json'), JSON.stringify(await readEvents([], 2)));
    await first.stop();
    const second = await start(`127.0.0.1:${(await freePorts(1))[0]}`);
    await each(second, 'acquire', 'second').finally(() => second.kill());
  }

  it('is continued without a gap or a broken chain', async () => {
    await unpack({ release, file: FILE }, folder, make);
    const published = JSON.parse(await readFile(join(folder, 'published.json'), 'utf8')) as string[];
    const server = await startHoldfast({ folder, args: ['--workers', '1', '--kafka', kafka.address] });
    onTestFinished(() => server.kill());
    await each(server, 'release', 'second');

    const texts = await readEvents(published, 4);
    for (const slot of new Set(texts.map((text) => parseEvent(text).slot))) {
      const { problems, holders } = verifySlot(texts.filter((text) => parseEvent(text).slot === slot));
      expect([problems, holders.size]).toEqual([[], 0]);
    }
  });
});
