import { expect, it, vi, onTestFinished } from 'vitest';
import { arrivedSlot } from '../../../../src/worker/ownership/handover/arrived-slot.ts';
import type { OwnedSlot } from '../../../../src/worker/term/owned-slot.ts';
import { Checkpoints } from '../../../../src/worker/term/checkpoints/checkpoints.ts';
import { systemClock } from '../../../../src/platform/clock.ts';
import { LIMITS } from '../../../../src/platform/limits.ts';
import { GROUPS } from '../../../../src/lock/journal/group-checkpoint.ts';
import { Arena } from '../../../../src/lock/table/arena.ts';
import {
  JOURNAL_PREFIX,
  journalPrefix,
  seqOfJournalKey,
  SLOT_PREFIX,
  slotKey,
} from '../../../../src/storage/slots/records.ts';
import { prefixEnd } from '../../../../src/storage/store.ts';
import { alone } from '../../attached-clients-rig.ts';
import { acquire, setLimits } from '../../rig.ts';
import { GroupCheckpoints } from '../../../../src/worker/term/checkpoints/group-checkpoints.ts';

const SLOT = 7;

// etcd rejects a transaction that writes a key twice, however often it is sent.
it('writes the record of a slot from another shard only once in a commit', () => {
  const checkpoints = new Checkpoints(
    'here',
    { state: 'low', shareBytes: Infinity, slots: 0, unmeasuredBytes: 0 },
    () => undefined,
    systemClock,
  );
  const record = { epoch: 2, shard: 's1', term: 'here', checkpoint: null, pending: true };
  const owned = arrivedSlot(
    { slot: SLOT, record, chunks: [], frozenAt: 0 },
    { now: 0, wallMs: 0 },
    1_000,
    new Arena(),
  );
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
  const checkpoints = new Checkpoints(
    'here',
    { state: 'enough', shareBytes: Infinity, slots: 0, unmeasuredBytes: 0 },
    () => undefined,
    systemClock,
  );
  const record = { epoch: 2, shard: 's1', term: 'here', checkpoint: null, pending: true };
  for (const slot of [1, 2]) {
    const owned = arrivedSlot(
      { slot, record, chunks: [], frozenAt: 0 },
      { now: 0, wallMs: 0 },
      1_000,
      new Arena(),
    );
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

it.each([
  { isChanged: true, left: [9, 8, 7] },
  { isChanged: false, left: [0, 0, 0] },
])('paces inherited slots by the size of the checkpoints that they need: %o', ({ isChanged, left }) => {
  const checkpoints = new Checkpoints(
    'here',
    { state: 'enough', shareBytes: Infinity, slots: 0, unmeasuredBytes: 0 },
    () => undefined,
    systemClock,
  );
  const record = { epoch: 2, shard: 's1', term: 'dead', checkpoint: null, pending: true };
  for (let slot = 0; slot < 10; slot++) {
    const owned = arrivedSlot(
      { slot, record, chunks: [], frozenAt: 0 },
      { now: 0, wallMs: 0 },
      1_000,
      new Arena(),
    );
    owned.record = { ...owned.record, segments: [{ term: 'dead', from: 1, to: null }] };
    if (isChanged) owned.slot.counter++;
    vi.spyOn(owned.slot, 'sizeBytes', 'get').mockReturnValue(100 * LIMITS.inheritedBytesPerMs);
    checkpoints.add(owned, -LIMITS.takeoverQuietMs);
  }
  // The pause before the last commit earns no burst.
  const seen = [0, 100, 5_000].map((now, i) => {
    checkpoints.plan(i + 1, 100, 1_000_000, now, { left: [], arrived: [] });
    expect(checkpoints.isUrgent(now + 50)).toBe(false);
    return checkpoints.inheritedLeft;
  });
  expect(seen).toEqual(left);
});

const SLOTS = 1_000;
const ENTRY_BYTES = 4_096;
/** The length of the journal, in entries. */
const BUDGET = LIMITS.journalBytesMax / 2 / ENTRY_BYTES;
const CYCLE = LIMITS.checkpointCycleMs / 8;

/** A worker's checkpoints, and what its commits delete. */
class Commits {
  readonly space = {
    state: 'enough' as 'enough' | 'low',
    shareBytes: Infinity,
    slots: 0,
    unmeasuredBytes: 0,
  };
  readonly checkpoints = new Checkpoints('here', this.space, () => undefined, systemClock);
  entryBytes = ENTRY_BYTES;
  groups = 0;
  readonly slots = Array.from({ length: SLOTS }, (_, slot) => {
    const record = { epoch: 2, shard: 's1', term: 'here', checkpoint: null, pending: true };
    return arrivedSlot({ slot, record, chunks: [], frozenAt: 0 }, { now: 0, wallMs: 0 }, 1_000, new Arena());
  });
  seq = 0;
  now = 0;
  records = 0;
  firstEntry = 1;
  readonly most = { deleted: 0, journal: 0, records: 0 };

  constructor(checkpointBytes = 0) {
    for (const owned of this.slots) this.checkpoints.add(Object.assign(owned, { checkpointBytes }), 0);
  }

  /** Makes `count` commits with effects on the slots `changed`. */
  run(count: number, changed: readonly OwnedSlot[], everyMs = 0): void {
    const { checkpoints, most } = this;
    for (let i = 0; i < count; i++) {
      this.seq++;
      this.now += everyMs;
      for (const owned of changed) checkpoints.markDirty(owned, this.seq);
      const changes = checkpoints.plan(this.seq, this.entryBytes, 1_000_000, this.now, {
        left: [],
        arrived: [],
      });
      const puts = changes.filter((change) => 'put' in change);
      const records = puts.filter(({ put }) => put.startsWith(SLOT_PREFIX)).length;
      this.groups += puts.length - records;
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

it('under an even load each commit deletes little, and without group checkpoints the journal stays short', () => {
  const covers = vi.spyOn(GroupCheckpoints.prototype, 'coverJournal', 'get').mockReturnValue(false);
  onTestFinished(() => covers.mockRestore());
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

/** Commits about 8 MB/s. */
function busyCommits(checkpointBytes: number): Commits {
  const commits = Object.assign(new Commits(checkpointBytes), { entryBytes: 16 * ENTRY_BYTES });
  commits.run(BUDGET / 16 - 1, commits.slots, 8);
  expect(commits.records).toBe(0);
  commits.run(4 * CYCLE, commits.slots, 8);
  return commits;
}

it.each([
  ['a small state keeps about one cycle of journal', 100, 1],
  ['a state that is larger than the journal gets no checkpoints', 1024 * 1024, 0],
])('%s', (_, checkpointBytes, checkpointsPerCycle) => {
  const commits = busyCommits(checkpointBytes);
  expect(commits.records / SLOTS / 4).toBeCloseTo(checkpointsPerCycle, 1);
  expect(commits.most.records).toBeLessThanOrEqual(LIMITS.pacedCheckpointsMax);
  expect(commits.most.journal < 1.6 * CYCLE).toBe(checkpointsPerCycle > 0);
  expect(commits.groups / GROUPS / (commits.now / LIMITS.groupCycleMs)).toBeCloseTo(1, 1);
});

/** Commits one small effect at a time, on each slot in turn. */
function trickle(commits: Commits, count: number, everyMs: number): void {
  commits.entryBytes = 30;
  for (let i = 0; i < count; i++) commits.run(1, [commits.slots[commits.seq % SLOTS]], everyMs);
}

const LAG = 2 * LIMITS.journalStepEntries;

it.each([
  { workers: 1, everyMs: 100 },
  { workers: 4, everyMs: 100 },
  { workers: 4, everyMs: 0.1 },
])(
  '$workers workers that commit an op every $everyMs ms share the entries of a shard',
  ({ workers, everyMs }) => {
    const commits = new Commits();
    const share = LIMITS.journalEntriesMax / workers;
    commits.space.slots = workers * SLOTS;
    trickle(commits, 3 * share, everyMs);
    expect(commits.most.journal).toBeLessThanOrEqual(share + LAG);
    expect(commits.records).toBeLessThanOrEqual(3 * SLOTS);
  },
);

it('single ops rewrite a large state only slowly', () => {
  const checkpointBytes = 128 * 1024;
  const commits = new Commits(checkpointBytes);
  trickle(commits, (2.5 * SLOTS * checkpointBytes) / LIMITS.checkpointBytesPerEntry, 100);
  expect(commits.records).toBe(2 * SLOTS);
});

it('keeps the bound for slots that were changed before and after their takeover checkpoint', () => {
  const commits = new Commits();
  const [late, early] = commits.slots;
  late.record = { ...late.record, segments: [{ term: 'dead', from: 1, to: null }] };
  commits.checkpoints.add(late, 0);
  commits.entryBytes = 30;
  commits.run(1, [commits.slots[2], late, early]);
  commits.run(LIMITS.journalEntriesMax / 2, [], 100);
  commits.run(LIMITS.journalEntriesMax, [late], 100);
  expect(commits.most.journal).toBeLessThanOrEqual(LIMITS.journalEntriesMax + LAG);
});

it('a term that gives its slots away writes each once, and then deletes its journal without any op', async () => {
  const { rig, a } = await alone();
  setLimits({ journalEntriesMax: 1_000 });
  await rig.run(LIMITS.statusEveryMs);
  for (let i = 0; i < 700; i++)
    await a.ask(acquire(i % 64, `token ${i}`, { name: `job ${i}`, ttlMs: 60_000 }));
  const prefix = journalPrefix(a.term);
  const entries = (): number => rig.store.range(prefix, prefixEnd(prefix), Infinity, true).entries.length;
  expect(entries()).toBeGreaterThan(700);
  const before = rig.store.log.length;
  rig.start('b');
  a.worker.setReachable(false);
  await rig.run(LIMITS.rebalanceDelayMs + 2 * LIMITS.checkpointCycleMs);
  expect(a.served.size).toBe(0);
  expect(entries()).toBeLessThanOrEqual(LAG + 2);
  const changes = rig.store.log.slice(before).flatMap((write) => (write.by === 'a' ? write.changes : []));
  expect(changes.filter(({ key }) => key.startsWith(SLOT_PREFIX))).toHaveLength(64);
  rig.check();
});
