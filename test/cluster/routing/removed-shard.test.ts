import { expect, test } from 'vitest';
import { SlotOwnership } from '../../../src/cluster/routing/slot-ownership.ts';

test('a worker that was paused gives up its slots of a shard that has been removed meanwhile', () => {
  const shards = ['s0', 's1'];
  const ownership = new SlotOwnership(16, shards, 'p0');
  const lost: number[] = [];
  const announce = (kind: 'owned' | 'lost', announcement: number): void => {
    const message = { kind, announcement, shard: 's1', term: 't1', slots: Uint16Array.of(3, 7) };
    ownership.workerOwnership(0, message, (slot, isLost) => void (isLost && lost.push(slot)));
  };
  announce('owned', 1);
  // A removed shard keeps its number, but not its name.
  shards[1] = '';
  announce('lost', 2);
  expect(lost).toEqual([3, 7]);
});
