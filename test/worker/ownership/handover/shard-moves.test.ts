/** Which slots a worker moves to other shards, how fast, and what keeps them where they are. */
import { describe, expect, it } from 'vitest';
import { ShardMoves } from '../../../../src/worker/ownership/handover/shard-moves.ts';
import type { Term } from '../../../../src/worker/term/term.ts';
import { LIMITS } from '../../../../src/platform/limits.ts';
import type { ShardStore } from '../../../../src/storage/store.ts';
import { READABLE_FORMATS } from '../../../../src/storage/slots/formats.ts';
import { TargetShards } from '../../../../src/storage/slots/target-shards.ts';
import type { TermRecord } from '../../../../src/storage/slots/records.ts';

const SLOTS = 64;

/** Terms by process; each process has one on every shard unless the test takes it away. */
function termsOf(shard: string, processes: readonly string[]): Map<string, TermRecord> {
  const common = { address: '', version: '', lane: 0, born: 1, seq: 0, formats: READABLE_FORMATS };
  return new Map(
    processes.map((process) => [`${process}@${shard}`, { process, state: 'serving', ...common }]),
  );
}

interface Scene {
  readonly from: {
    readonly living: Map<string, TermRecord>;
    readonly ownedSlots: Map<number, object>;
  };
  readonly to: {
    isReadyForSlots: boolean;
    currentTerm: Term | undefined;
    living: Map<string, TermRecord>;
    report: { isFailing: boolean; readingMs: () => number };
  };
  readonly targetShards: TargetShards;
  readonly moves: ShardMoves;
  /** The slots that may be frozen at this time. */
  at(now: number): number[];
}

/** Worker "me" serves SLOTS slots in s0, and all should be in s1. Only `owners` have slots there. */
function scene(movesPerSecond = 1_000, owners = ['me', 'other']): Scene {
  const shard = (name: string, slots: number) => ({
    store: { name } as ShardStore,
    currentTerm: { id: `me@${name}` } as Term | undefined,
    ownedSlots: new Map<number, object>(
      Array.from({ length: slots }, (_, slot) => [slot, { slot: { sizeBytes: 100 } }]),
    ),
    slotRecords: new Map(owners.map((owner, slot) => [slot, { record: { owner: `${owner}@${name}` } }])),
    living: termsOf(name, ['me', 'other']),
    isReadyForSlots: true,
    report: { isFailing: false, readingMs: () => 0 },
    limits: LIMITS,
  });
  const [from, to] = [shard('s0', SLOTS), shard('s1', 0)];
  const targetShards = new TargetShards();
  const weights = [
    { name: 's0', weight: 0 },
    { name: 's1', weight: 1 },
  ];
  targetShards.update({ shards: weights, movesPerSecond }, 0);
  const moves = new ShardMoves(
    from as unknown as ConstructorParameters<typeof ShardMoves>[0],
    {
      targetShards,
      shards: [from, to],
      shardNamed: (name: string) => [from, to].find(({ store }) => store.name === name),
    } as unknown as ConstructorParameters<typeof ShardMoves>[1],
    { isOpen: () => true, rest() {} },
  );
  const at = (now: number): number[] => {
    moves.refill(now);
    const slots: number[] = [];
    for (let move = moves.next(); move !== undefined; move = moves.next()) {
      expect(move).toMatchObject({ shard: 's1', term: 'me@s1' });
      from.ownedSlots.delete(move.slot);
      slots.push(move.slot);
    }
    return slots;
  };
  return { from, to, targetShards, moves, at };
}

describe('slots in the wrong shard', () => {
  it.each([
    [0.4, 2],
    [3, 1],
  ])('with %d of the byte limit each move %d at a time', (share, count) => {
    const { from, at } = scene();
    const sizeBytes = share * LIMITS.movesAtOnceBytesMax;
    for (const slot of from.ownedSlots.keys()) from.ownedSlots.set(slot, { slot: { sizeBytes } });
    expect(at(500)).toHaveLength(count);
  });

  it('move, a few at a time and no faster than the configured rate', () => {
    const { at } = scene(100);
    let moved = 0;
    for (let now = 20; now <= 500; now += LIMITS.workerTickMs) {
      const slots = at(now);
      expect(slots.length).toBeLessThanOrEqual(LIMITS.movesAtOnceMax);
      moved += slots.length;
    }
    // Two workers share the rate.
    expect(moved).toBeGreaterThan(20);
    expect(moved).toBeLessThanOrEqual(26);
  });

  it('move at the whole rate if one worker owns them all', () => {
    const { at } = scene(100, ['me']);
    let moved = 0;
    for (let now = 20; now <= 500; now += LIMITS.workerTickMs) moved += at(now).length;
    expect(moved).toBeGreaterThan(45);
    expect(moved).toBeLessThanOrEqual(51);
  });

  it.each<[string, (scene: Scene) => void]>([
    ['a process does not reach the new shard', ({ to }) => to.living.delete('other@s1')],
    ['the new shard is in doubt, full or busy', ({ to }) => (to.isReadyForSlots = false)],
    ['the worker cannot read the new shard', ({ to }) => (to.report.isFailing = true)],
    ['a read of the new shard stalls', ({ to }) => (to.report.readingMs = () => LIMITS.stallMs + 1)],
    ['the worker has no term there', ({ to }) => (to.currentTerm = undefined)],
    [
      'the worker is about to leave',
      ({ from }) => from.living.set('me@s0', { ...from.living.get('me@s0')!, state: 'leaving' }),
    ],
    ['the moves are paused', ({ targetShards }) => targetShards.update({ shards: [], movesPerSecond: 0 }, 0)],
  ])('stay while %s', (_, spoil) => {
    const scened = scene();
    spoil(scened);
    expect(scened.at(100)).toEqual([]);
    expect(scene().at(100).length).toBeGreaterThan(0);
  });

  it('move even if a stopping process has already left the new shard', () => {
    const { from, to, at } = scene();
    from.living.set('other@s0', { ...from.living.get('other@s0')!, state: 'leaving' });
    to.living.delete('other@s1');
    expect(at(100).length).toBeGreaterThan(0);
  });

  it('are not frozen for a term that ended since they were chosen', () => {
    const { to, moves } = scene();
    moves.refill(100);
    expect(moves.isDue).toBe(true);
    to.currentTerm = { id: 'me again@s1' } as Term;
    expect(moves.next()).toBeUndefined();
  });
});
