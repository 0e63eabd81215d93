import { expect, it } from 'vitest';
import { LIMITS } from '../../../src/platform/limits.ts';
import {
  checkpointKey,
  encodeRecord,
  journalKey,
  journalPrefix,
  movedKey,
  NEW_SLOT,
  slotKey,
} from '../../../src/storage/slots/records.ts';
import { Janitor } from '../../../src/worker/maintenance/janitor.ts';
import { Domain } from '../../sim/world/scheduler.ts';
import { alone } from '../attached-clients-rig.ts';
import { WorkerRig } from '../rig.ts';

const STEP = LIMITS.sweepStepEntries;

it.each([0, 1, STEP, STEP + 1, 3 * STEP, 3 * STEP + 7])(
  'deletes dead journals of %i entries in small transactions, oldest entries first',
  async (entries) => {
    const { rig } = await alone();
    const terms = ['complete', 'truncated', 'unmarked'];
    const journal = (term: string, first: number) =>
      Array.from({ length: entries }, (_, i) => journalKey(term, first + i));
    const keys = [
      journalKey('complete', 0),
      ...journal('complete', 1),
      journalKey('truncated', 0),
      ...journal('truncated', 900),
      ...journal('unmarked', 900),
    ];
    for (const put of keys)
      rig.store.txn({ compares: [], changes: [{ put, value: Uint8Array.of(1) }] }, 'test');
    const written = rig.store.log.length;
    await rig.run(LIMITS.sweepEveryMs + 2_000);
    const isDead = (key: string) => terms.some((term) => key.startsWith(journalPrefix(term)));
    const deleted = rig.store.log
      .slice(written)
      .map(({ changes }) => changes.map(({ key }) => key).filter(isDead));
    expect(deleted.flat()).toEqual(keys);
    expect(Math.max(...deleted.map(({ length }) => length))).toBeLessThanOrEqual(STEP);
  },
);

it('keeps what the record of a slot, or of its pending move, names of a dead term', async () => {
  const rig = await WorkerRig.begin();
  const checkpoint = { term: 'named', seq: 1, chunks: 1, bytes: 1 };
  const segments = [{ term: 'named', from: 2, to: null }];
  const needed = [journalKey('named', 2), checkpointKey(1, checkpoint, 0), checkpointKey(2, checkpoint, 0)];
  const keys = [...needed, journalKey('other', 2), checkpointKey(3, checkpoint, 0)];
  const move = { epoch: 2, shard: 's1', term: 'there', checkpoint, pending: true };
  const changes = [
    ...keys.map((put) => ({ put, value: Uint8Array.of(1) })),
    { put: slotKey(1), value: encodeRecord({ ...NEW_SLOT, checkpoint, segments }) },
    { put: movedKey(2), value: encodeRecord(move) },
  ];
  rig.store.txn({ compares: [], changes }, 'test');
  const domain = new Domain('janitor');
  const { connection, clock } = rig.connect('janitor', domain);
  await Promise.all([new Janitor(connection, clock.for(domain)).sweep(), rig.run(10_000)]);
  expect(keys.filter((key) => rig.store.get(key) !== undefined)).toEqual(needed);
});
