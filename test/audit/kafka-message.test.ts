import { createRecordsBatch } from '@platformatic/kafka';
import { expect, it } from 'vitest';
import { encodeRecordBatch } from '../../src/audit/kafka/record-batch.ts';
import { chained, textOf } from '../../harness/servers/audit-events.ts';
import { batchOf } from './entries.ts';

const LOCKS = [
  [{}, 'slot 7'],
  [{ lock: 'a' }, 'a'],
  [{ lock: 'Zoë '.repeat(99), namespace: 'team' }, `team/${'Zoë '.repeat(99)}`],
  [{ lock: 'b'.repeat(64) }, 'b'.repeat(64)],
] as const;

it.each(['none', 'gzip', 'snappy', 'lz4'] as const)(
  'writes the same record batch as the library, with the lock as each key: %s',
  (compression) => {
    const events = Array.from({ length: 300 }, (_, i) =>
      chained({
        ...{ version: 1, id: `c/7/${i + 1}/0`, time: '2026-12-18T03:12:00.123Z', event: 'granted' },
        ...{ slot: 7, number: i + 1, place: 0, owner: 'o'.repeat(i * 30), ...LOCKS[i % LOCKS.length][0] },
      }),
    );
    const indexes = [...events.keys()].filter((i) => i % 7 !== 6);
    const producer = { compression, producerId: 2n ** 40n, producerEpoch: 3 };
    const messages = indexes.map((i) => ({
      topic: 't',
      key: Buffer.from(LOCKS[i % LOCKS.length][1]),
      value: Buffer.from(textOf(events[i])),
      timestamp: 1_760_000_000_000n,
    }));
    const expected = createRecordsBatch(messages, { ...producer, partitionLeaderEpoch: -1 }).buffer;
    const header = { ...producer, firstSequence: 0, wallMs: 1_760_000_000_000 };
    expect(encodeRecordBatch(batchOf(events), indexes, header).equals(expected)).toBe(true);
  },
);
