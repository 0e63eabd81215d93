import { expect, it } from 'vitest';
import { arrivedSlot } from '../../../src/worker/handover/arrived-slot.ts';
import type { OwnedSlot } from '../../../src/worker/ownership/owned-slot.ts';
import { Checkpoints } from '../../../src/worker/maintenance/checkpoints.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import { Arena } from '../../../src/lock/table/arena.ts';
import { JOURNAL_PREFIX, seqOfJournalKey, slotKey } from '../../../src/storage/slots/records.ts';

const SLOT = 7;

// etcd rejects a transaction that writes a key twice, however often it is sent.
it('writes the record of a slot from another shard only once in a commit', () => {
  const checkpoints = new Checkpoints('here', { state: 'low', shareBytes: Infinity }, () => undefined);
  const record = { epoch: 2, shard: 's1', term: 'here', checkpoint: null, pending: true };
  const owned = arrivedSlot({ slot: SLOT, record, chunks: [], frozenAt: 0 }, 0, 1_000, new Arena());
  expect(checkpoints.arrive(owned, [])).toBe(true);
  checkpoints.markDirty(owned, 1);
  const putsOf = (seq: number): string[] =>
    checkpoints
      .plan(seq, 100, 1_000_000, 0, { left: [], arrived: [] })
      .flatMap((change) => ('put' in change ? [change.put] : []));
  expect(putsOf(1)).toEqual([slotKey(SLOT)]);
  expect(putsOf(2)).toEqual([slotKey(SLOT)]);
  expect(putsOf(3)).toEqual([]);
});

it('writes no checkpoint of an inherited slot until the takeover has been over for a while', () => {
  const checkpoints = new Checkpoints('here', { state: 'enough', shareBytes: Infinity }, () => undefined);
  const record = { epoch: 2, shard: 's1', term: 'here', checkpoint: null, pending: true };
  for (const slot of [1, 2]) {
    const owned = arrivedSlot({ slot, record, chunks: [], frozenAt: 0 }, 0, 1_000, new Arena());
    owned.record = { ...owned.record, segments: [{ term: 'dead', from: 1, to: null }] };
    checkpoints.add(owned, 100 * slot);
  }
  const stateAt = (now: number) => [
    checkpoints.isUrgent(now),
    checkpoints.plan(1, 100, 1_000_000, now, { left: [], arrived: [] }).length,
  ];
  expect(stateAt(199 + LIMITS.takeoverQuietMs)).toEqual([false, 0]);
  expect(stateAt(200 + LIMITS.takeoverQuietMs)).toEqual([true, 2]);
});

const SLOTS = 1_000;
const ENTRY_BYTES = 4_096;
/** The length of the journal, in entries. */
const BUDGET = LIMITS.journalBytesMax / 2 / ENTRY_BYTES;

/** A worker's checkpoints, and what its commits delete. */
class Commits {
  readonly space = { state: 'enough' as 'enough' | 'low', shareBytes: Infinity };
  readonly checkpoints = new Checkpoints('here', this.space, () => undefined);
  readonly slots = Array.from({ length: SLOTS }, (_, slot) => {
    const record = { epoch: 2, shard: 's1', term: 'here', checkpoint: null, pending: true };
    return arrivedSlot({ slot, record, chunks: [], frozenAt: 0 }, 0, 1_000, new Arena());
  });
  seq = 0;
  now = 0;
  records = 0;
  firstEntry = 1;
  readonly most = { deleted: 0, journal: 0, records: 0 };

  /** Makes `count` commits with effects on the slots `changed`. */
  run(count: number, changed: readonly OwnedSlot[], everyMs = 0): void {
    const { checkpoints, most } = this;
    for (let i = 0; i < count; i++) {
      this.seq++;
      this.now += everyMs;
      for (const owned of changed) checkpoints.markDirty(owned, this.seq);
      const changes = checkpoints.plan(this.seq, ENTRY_BYTES, 1_000_000, this.now, { left: [], arrived: [] });
      const records = changes.filter((change) => 'put' in change).length;
      this.records += records;
      most.records = Math.max(most.records, records);
      for (const change of changes)
        if ('upTo' in change && change.delete.startsWith(JOURNAL_PREFIX))
          this.deleted(change.delete, change.upTo!);
      most.journal = Math.max(most.journal, this.seq - this.firstEntry);
    }
  }

  private deleted(from: string, to: string): void {
    expect(seqOfJournalKey(from)).toBe(this.firstEntry);
    this.most.deleted = Math.max(this.most.deleted, seqOfJournalKey(to) - this.firstEntry);
    this.firstEntry = seqOfJournalKey(to);
    expect(this.slots.filter(({ dirtySince }) => dirtySince !== 0 && dirtySince < this.firstEntry)).toEqual(
      [],
    );
  }
}

it('under an even load each commit deletes little, and the journal stays short', () => {
  const commits = new Commits();
  commits.run(4 * BUDGET, commits.slots);
  expect(commits.most.deleted).toBe(LIMITS.journalTrimEntries);
  expect(commits.most.journal).toBeLessThan(1.2 * BUDGET);
});

it('deletes all unneeded entries at once when space is low, even without a new effect', () => {
  const commits = new Commits();
  commits.run(1, commits.slots);
  while (commits.firstEntry === 1) commits.run(1, []);
  expect(commits.checkpoints.isUrgent(0)).toBe(false);
  commits.space.state = 'low';
  expect(commits.checkpoints.isUrgent(0)).toBe(true);
  commits.run(1, []);
  expect([commits.firstEntry, commits.checkpoints.isUrgent(0)]).toEqual([commits.seq, false]);
});

it.each([
  ['a small state keeps about one cycle of journal', 100, 1],
  ['a state that is larger than the journal gets no checkpoints', 128 * 1024, 0],
])('%s', (_, checkpointBytes, checkpointsPerCycle) => {
  const commits = new Commits();
  for (const owned of commits.slots) commits.checkpoints.add(Object.assign(owned, { checkpointBytes }), 0);
  const cycle = LIMITS.checkpointCycleMs / 2;
  commits.run(LIMITS.journalReplayBytes / ENTRY_BYTES - 1, commits.slots, 2);
  expect(commits.records).toBe(0);
  commits.run(4 * cycle, commits.slots, 2);
  expect(commits.records / SLOTS / 4).toBeCloseTo(checkpointsPerCycle, 1);
  expect(commits.most.records).toBeLessThanOrEqual(LIMITS.pacedCheckpointsMax);
  expect(commits.most.journal < 1.6 * cycle).toBe(checkpointsPerCycle > 0);
});
