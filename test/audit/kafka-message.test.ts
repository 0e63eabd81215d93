import { createRecordsBatch, Reader, readRecordsBatch } from '@platformatic/kafka';
import { expect, it } from 'vitest';
import { messageOf } from '../../src/audit/kafka/message.ts';
import { chained, textOf } from '../servers/audit-events.ts';

it.each(['none', 'gzip', 'snappy', 'lz4'] as const)(
  'encodes each event with its lock as the key and its slot as the partition: %s',
  (compression) => {
    const locks = [
      {},
      { lock: 'a' },
      { lock: 'Zoë '.repeat(99), namespace: 'team' },
      { lock: 'b'.repeat(70) },
    ];
    const events = Array.from({ length: 300 }, (_, i) =>
      chained({
        ...{ version: 1, id: `c/7/${i + 1}/0`, time: '2026-12-18T03:12:00.123Z', event: 'granted' },
        ...{ slot: 7, number: i + 1, place: 0, ...locks[i % locks.length] },
      }),
    );
    const messages = events.map(messageOf);
    expect(messages.map(({ partition }) => partition)).toEqual(events.map(() => 7));
    const { records } = readRecordsBatch(Reader.from(createRecordsBatch(messages, { compression }).buffer));
    expect(records.map(({ value }) => String(value))).toEqual(events.map(textOf));
    expect(records.slice(0, 4).map(({ key }) => String(key))).toEqual([
      'slot 7',
      'a',
      `team/${'Zoë '.repeat(99)}`,
      'b'.repeat(70),
    ]);
  },
);
