import { crc32c, Reader, readRecordsBatch } from '@platformatic/kafka';
import { expect, it } from 'vitest';
import { RecordBatch } from '../../src/audit/kafka/record-batch.ts';
import { chained, textOf } from '../servers/audit-events.ts';

it.each(['none', 'gzip', 'snappy', 'lz4'] as const)(
  'makes the batches that clients of Kafka read: %s',
  (codec) => {
    const places = [
      {},
      { lock: 'a' },
      { lock: 'Zoë '.repeat(99), namespace: 'team' },
      { lock: 'b'.repeat(70) },
    ];
    const events = Array.from({ length: 300 }, (_, i) =>
      chained({
        ...{ version: 1, id: `c/7/${i + 1}/0`, time: '2026-12-18T03:12:00.123Z', event: 'granted' },
        ...{ slot: 7, number: i + 1, place: 0, ...places[i % places.length] },
      }),
    );
    const batch = new RecordBatch(100);
    for (const event of events) batch.add(event);
    const bytes = batch.end(
      1_700_000_000_000,
      { producerId: 2n ** 40n, producerEpoch: 3, sequence: 12_345 },
      codec,
    );
    const { crc, records, ...head } = readRecordsBatch(Reader.from(bytes));
    expect(crc).toBe(crc32c(bytes.subarray(21)));
    expect(head).toMatchObject({
      attributes: { none: 0, gzip: 1, snappy: 2, lz4: 3 }[codec],
      ...{ length: bytes.length - 12, magic: 2, lastOffsetDelta: 299, firstTimestamp: 1_700_000_000_000n },
      ...{ maxTimestamp: 1_700_000_000_000n, producerId: 2n ** 40n, producerEpoch: 3, firstSequence: 12_345 },
    });
    expect(records.map(({ value }) => String(value))).toEqual(events.map(textOf));
    expect(records.map(({ offsetDelta }) => offsetDelta)).toEqual(events.map((_, i) => i));
    expect(records.slice(0, 4).map(({ key }) => String(key))).toEqual([
      'slot 7',
      'a',
      `team/${'Zoë '.repeat(99)}`,
      'b'.repeat(70),
    ]);
  },
);
