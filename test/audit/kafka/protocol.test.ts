/** The error responses of every version of Produce and Fetch that Holdfast may use. */
import { readFileSync } from 'node:fs';
import * as library from '@platformatic/kafka';
import * as apis from '@platformatic/kafka/apis';
import { describe, expect, it, onTestFinished } from 'vitest';
import { type EventBatch, TopicUnavailable } from '../../../src/audit/kafka/event-batch.ts';
import { KafkaProber } from '../../../src/audit/kafka/probe.ts';
import { KafkaProducer } from '../../../src/audit/kafka/producer.ts';
import { type KafkaSettings, readKafka } from '../../../src/platform/config/kafka.ts';
import { batchOf } from '../entries.ts';
import { MockBrokers, NEW_LEADER_TAGS, NOT_LEADER } from './mock-brokers.ts';

const MESSAGE_TOO_LARGE = 10;
const UNSUPPORTED_FOR_MESSAGE_FORMAT = 43;

/** The library negotiates the newest version that it has, so an update of it extends these tests. */
function versionsOf(api: string, oldest: number): number[] {
  const all = Object.keys(apis).flatMap(
    (name) => new RegExp(`^${api}V(\\d+)$`).exec(name)?.slice(1).map(Number) ?? [],
  );
  return all.filter((version) => version >= oldest);
}

/** One event for each partition. */
function events(): EventBatch {
  const bytes = Buffer.from('{}');
  return batchOf(
    [0, 1, 2, 3].map((slot) => ({ slot, bytes, from: 0, to: 2, entry: bytes, keyAt: 0, keyLength: 0 })),
  );
}

/** Only the first broker is configured. */
async function start(
  version = 11,
): Promise<{ brokers: MockBrokers; settings: KafkaSettings; producer: KafkaProducer; logged: string[] }> {
  const brokers = await MockBrokers.start(version);
  const settings = readKafka([brokers.addressOf(0)], undefined, undefined);
  const logged: string[] = [];
  const producer = new KafkaProducer(settings, undefined, (_, message) => logged.push(message));
  onTestFinished(() => producer.close().then(() => brokers.stop(0, 1)));
  return { brokers, settings, producer, logged };
}

describe.each(versionsOf('produce', 7))('Produce %i', (version) => {
  it('follows a change of leaders, and stores nothing twice', async () => {
    const { brokers, producer } = await start(version);
    for (const leaders of ['0000', '1010', '0011']) {
      brokers.leaders = [...leaders].map(Number);
      await producer.send(events());
      await producer.sendHeads('c', '{}');
    }
    expect(brokers).toMatchObject({ stored: 15, producers: 1 });
  });

  it('explains a rejected codec, and resends only the partitions that failed', async () => {
    const { brokers, producer } = await start(version);
    const batch = events();
    brokers.errors.set(1, UNSUPPORTED_FOR_MESSAGE_FORMAT);
    const error: unknown = await producer.send(batch).catch((thrown: unknown) => thrown);
    expect(String(error)).toContain('change kafka-compression');
    expect(error).not.toBeInstanceOf(TopicUnavailable);
    brokers.errors.set(1, MESSAGE_TOO_LARGE);
    await expect(producer.send(batch)).rejects.toBeInstanceOf(TopicUnavailable);
    brokers.errors.clear();
    await producer.send(batch);
    expect(brokers.stored).toBe(4);
  });

  it('waits for the throttle time, and warns once', async () => {
    const { brokers, producer, logged } = await start(version);
    brokers.throttleMs = 100;
    await producer.send(events());
    await producer.send(events());
    expect(brokers.producedAt[1] - brokers.producedAt[0]).toBeGreaterThanOrEqual(100);
    expect(logged).toEqual([expect.stringContaining('Kafka throttles')]);
  });
});

// Tagged fields begin with Fetch 12, where a new leader has the tag 1.
it.each(versionsOf('fetch', 12))(
  'Fetch %i reads the partition after one that has a new leader',
  (version) => {
    const out = library.Writer.create().appendInt32(0).appendInt16(0).appendInt32(0);
    const writePartition = (to: library.Writer, code: number, index: number): void => {
      to.appendInt32(index).appendInt16(code).appendInt64(7n).appendInt64(7n).appendInt64(0n);
      to.appendArray([], () => {})
        .appendInt32(-1)
        .appendBytes(Buffer.alloc(0));
      to.append(code === 0 ? Buffer.of(0) : Buffer.from(NEW_LEADER_TAGS).fill(1, 1, 2));
    };
    out.appendArray(['topic'], (to, name) => {
      if (version < 13) to.appendString(name);
      else to.append(Buffer.alloc(16));
      to.appendArray([NOT_LEADER, 0], writePartition, true, false);
    });
    const { parseResponse } = Reflect.get(apis, `fetchV${version}`) as typeof apis.fetchV17;
    let failure: unknown;
    try {
      parseResponse(1, 1, version, library.Reader.from(out.appendTaggedFields().buffer));
    } catch (error) {
      failure = (error as library.ResponseError)['response'];
    }
    const partitions = [{ errorCode: NOT_LEADER }, { partitionIndex: 1, errorCode: 0, highWatermark: 7n }];
    expect(failure).toMatchObject({ responses: [{ partitions }] });
  },
);

it('continues, and starts new producers, after the only configured broker has stopped', async () => {
  const { brokers, settings, producer } = await start();
  await producer.send(events());
  brokers.stop(0);
  brokers.leaders.fill(1);
  await producer.send(events());
  const later = new KafkaProducer(settings);
  await later.send(events()).finally(() => later.close());
  expect(brokers).toMatchObject({ stored: 12, producers: 2 });
});

it('probes every leader, and writes nothing', async () => {
  const { brokers, settings } = await start();
  const prober = new KafkaProber(settings);
  onTestFinished(() => prober.close());
  brokers.stop(1);
  await prober.probe();
  brokers.leaders[3] = 1;
  await expect(prober.probe()).rejects.toThrow('ECONNREFUSED');
  expect(brokers.producedAt).toEqual([]);
});

it('pins the library, whose low-level exports may change in any release', () => {
  const { dependencies } = JSON.parse(
    readFileSync(new URL('../../../package.json', import.meta.url), 'utf8'),
  );
  expect(dependencies['@platformatic/kafka']).toMatch(/^\d+\.\d+\.\d+$/);
});
