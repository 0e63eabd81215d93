import { expect, it } from 'vitest';
import { newTermId, Successors } from '../../../src/storage/slots/placement/successors.ts';
import { Random } from '../../../harness/random.ts';
import { type LivingTerm, newProcess, newProcesses } from '../../sim/growth/living-terms.ts';

const among = (terms: readonly LivingTerm[], regions?: string[]): Successors =>
  new Successors(new Map(terms), regions);
const idsOf = (terms: readonly LivingTerm[]): string[] => terms.map(([id]) => id);

it('makes each term the standby of one term of another process, which it succeeds however that ends', () => {
  for (let seed = 1; seed <= 30; seed++) {
    const random = new Random(seed);
    const workers = 1 + random.below(4);
    const terms = newProcesses(random, 2 + random.below(6), workers);
    const standbys = terms.map(([id]) => among(terms).standbyOf(id));
    expect(new Set(standbys), `seed ${seed}`).toEqual(new Set(idsOf(terms)));
    for (const [i, [id, { process, address }]] of terms.entries()) {
      const survivors = terms.filter(([, record]) => record.process !== process);
      const restarted = [...survivors, ...newProcess(random, workers, { address })];
      for (const living of [survivors, restarted, terms.toSpliced(i, 1)])
        expect(among(random.shuffled(living)).successorOf(id), `seed ${seed}`).toBe(standbys[i]);
    }
  }
});

it('spreads the workers of a dead process over the others', () => {
  const terms = newProcesses(new Random(1), 4, 3);
  const successors = terms.slice(0, 3).map(([id]) => among(terms.slice(3)).successorOf(id)!);
  expect(new Set(successors.map((id) => new Map(terms).get(id)!.process)).size).toBe(3);
});

it('has no standby in a single process, whose workers succeed themselves', () => {
  const random = new Random(2);
  const [before, after] = [1, 2].map(() => newProcess(random, 3, { address: 'a:7420' }));
  expect(among(before).standbyOf(before[0][0])).toBeUndefined();
  expect(before.map(([id]) => among(after).successorOf(id))).toEqual(idsOf(after));
});

it('finds the standby of the only process of a home region in the next region', () => {
  const random = new Random(3);
  const terms = ['us', 'ap', 'eu'].flatMap((region) => newProcess(random, 1, { region }));
  expect(among(terms, ['us', 'eu', 'ap']).standbyOf(terms[0][0])).toBe(terms[2][0]);
});

it('succeeds a stored term whose id has no position on the ring', () => {
  const random = new Random(4);
  const living = newProcesses(random, 3, 2);
  for (const dead of Array.from({ length: 50 }, () => random.hex(8)))
    expect(idsOf(living)).toContain(among(living).successorOf(dead));
});

it('keeps the form of term ids', () => {
  expect(newTermId('10.0.0.7:7420', 63, (bytes) => 'ab'.repeat(bytes))).toMatchInlineSnapshot(
    `"ababababab197e3f"`,
  );
});
