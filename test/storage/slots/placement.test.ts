import { describe, expect, it } from 'vitest';
import { LIMITS } from '../../../src/platform/limits.ts';
import type { TermRecord } from '../../../src/storage/slots/records.ts';
import { shardOf } from '../../../src/storage/slots/rendezvous.ts';
import { divideShards } from '../../../src/storage/slots/placement/shares.ts';
import { Random } from '../../../harness/random.ts';
import {
  equalShards,
  movedByJoin,
  newProcess,
  newProcesses,
  ownersOf,
} from '../../sim/growth/living-terms.ts';

const workerName = ({ process, lane }: TermRecord): string => `${process}/${lane}`;
const sum = (numbers: readonly number[]): number => numbers.reduce((a, b) => a + b, 0);

describe('the division of shards', () => {
  it('is even, follows the weights, and has fewer pairs than workers and shards', () => {
    for (let seed = 1; seed <= 100; seed++) {
      const random = new Random(seed);
      const workers = Array.from({ length: 1 + random.below(40) }, () => random.hex(8));
      const shards = equalShards(1 + random.below(40)).map(({ name }, i) => {
        return { name, weight: i === 0 ? 1 : random.pick([0, 1, 1, 2, 7, 1_000]) };
      });
      const shares = divideShards(workers, shards);
      const pairs = [...shares.values()].flat();
      const total = sum(shards.map(({ weight }) => weight));
      expect(pairs.length, `seed ${seed}`).toBeLessThan(workers.length + shares.size);
      const byWorker = workers.map((name) =>
        sum(pairs.map((pair) => (pair.name === name ? pair.weight : 0))),
      );
      expect(new Set(byWorker), `seed ${seed}`).toEqual(new Set([total]));
      const byShard = shards.map(({ name }) => sum(shares.get(name)?.map(({ weight }) => weight) ?? []));
      expect(byShard, `seed ${seed}`).toEqual(shards.map(({ weight }) => weight * workers.length));
    }
  });
});

describe('the target owners', () => {
  it.each([
    { processes: 3, workers: 1, shards: 3, pairs: 3 },
    { processes: 4, workers: 1, shards: 3, pairs: 6 },
    { processes: 6, workers: 8, shards: 2, pairs: 48 },
    { processes: 1, workers: 2, shards: 5, pairs: 6 },
    { processes: 4, workers: 2, shards: 32, pairs: 32 },
  ])('of $processes × $workers workers on $shards shards form $pairs pairs, with even shares', (shape) => {
    const shards = equalShards(shape.shards);
    const terms = newProcesses(new Random(1), shape.processes, shape.workers);
    const owners = ownersOf(terms, shards);
    const pairs = new Set(owners.map((owner, slot) => `${workerName(owner)} ${shardOf(slot, shards)}`));
    expect(pairs.size).toBe(shape.pairs);
    for (const [, { process }] of terms) {
      const { length } = owners.filter((owner) => owner.process === process);
      expect(length).toBeGreaterThan((0.9 * LIMITS.slots) / shape.processes);
    }
  });

  it('are the same after a restart, in any order of terms and shards', () => {
    const random = new Random(2);
    const terms = newProcesses(random, 5, 2);
    const restarted = [
      ...terms.slice(2),
      ...newProcess(random, 2, { address: terms[0][1].address, born: 2 }),
    ];
    const [before, after] = [
      ownersOf(terms, equalShards(4)),
      ownersOf(random.shuffled(restarted), equalShards(4).reverse()),
    ].map((owners) => owners.map(({ address, lane }) => `${address}/${lane}`));
    expect(after).toEqual(before);
  });

  it('change for few other slots when a process joins', () => {
    const random = new Random(3);
    expect(movedByJoin(random, 3, 2, 1)).toBe(0);
    expect(sum(Array.from({ length: 5 }, () => movedByJoin(random, 16, 2, 16))) / 5).toBeLessThan(0.15);
  });

  it('include both processes of one address, but only the newer term of one worker', () => {
    const random = new Random(4);
    const address = `${'long.'.repeat(50)}example:7420`;
    const terms = ['p', 'q', 'q'].flatMap((process, born) =>
      newProcess(random, 1, { process, address, born }),
    );
    expect(new Set(ownersOf(terms, equalShards(2)).map(({ born }) => born))).toEqual(new Set([0, 2]));
  });

  // Versions that disagree would hand slots back and forth. A new rule must wait for the upgrade gate.
  it('never change between versions', () => {
    const random = new Random(6);
    const terms = [...'abcd'].flatMap((process) =>
      newProcess(random, 2, { process, address: `${process}:7420` }),
    );
    const owners = ownersOf(terms, [...equalShards(2), { name: 'large', weight: 3 }]);
    expect(owners.slice(0, 24).map(workerName).join(' ')).toMatchInlineSnapshot(
      `"a/0 d/1 a/1 d/0 c/1 b/1 b/1 c/1 a/0 c/1 a/0 a/1 b/1 b/0 a/0 c/0 a/0 d/1 b/0 b/1 a/0 a/1 a/0 c/1"`,
    );
  });
});
