/** Long ranges are read completely, and at a cost that is linear in what is returned. */
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { LIMITS } from '../../src/platform/limits.ts';
import {
  checkpointKey,
  JOURNAL_PREFIX,
  journalKey,
  journalPrefix,
  slotKey,
  trailKey,
} from '../../src/storage/slots/records.ts';
import {
  eachChangedAfter,
  eachEntry,
  type KeyValue,
  pagerOf,
  prefixEnd,
  type RangeOptions,
  type ShardStore,
} from '../../src/storage/store.ts';
import { TermFinder } from '../../src/storage/term-finder.ts';
import { passEntries } from '../../src/storage/trail/entries.ts';
import { eachEntryInPages } from '../../src/worker/ownership/takeover/journal-reads.ts';
import { ModelStore } from '../sim/world/model-store.ts';
import { Random } from '../../harness/random.ts';
import { Scheduler } from '../sim/world/scheduler.ts';

const RUNS = { numRuns: 200 };
/** A term's id may look like a number. */
const TERM = '1234567890123456';

function shardWith(keys: readonly string[]) {
  const model = new ModelStore(new Scheduler(new Random(1)), new Random(1), 's0');
  const put = (key: string) =>
    model.txn({ compares: [], changes: [{ put: key, value: Uint8Array.of(1) }] }, 'test');
  keys.forEach(put);
  const store = {
    range: async (from: string, to: string, { limit, keysOnly = false }: RangeOptions) =>
      model.range(from, to, limit, keysOnly),
    changedAfter: async (...read: Parameters<ModelStore['changedAfter']>) => model.changedAfter(...read),
  } as ShardStore;
  return { model, store, put };
}

function times<T>(count: number, make: (i: number) => T): T[] {
  return Array.from({ length: count }, (_, i) => make(i));
}

type Scan = (store: ShardStore, visit: (entry: KeyValue) => void) => Promise<unknown>;

it.each<[string, (i: number) => string, Scan]>([
  [
    'a trimmed journal',
    (i) => journalKey(TERM, 2 ** 32 - 5_000 + i),
    (store, visit) => eachEntryInPages(store, journalKey(TERM, 1), prefixEnd(journalPrefix(TERM)), visit),
  ],
  [
    'a trail with gaps',
    (i) => trailKey(TERM, 3 * i),
    (store, visit) => eachEntry(store, 'holdfast/', {}, visit),
  ],
  [
    'checkpoints',
    (i) => checkpointKey(i, { term: TERM, seq: 7 }, 0),
    (store, visit) => eachEntry(store, 'holdfast/', { keysOnly: true }, visit),
  ],
  ['slot records', slotKey, (store, visit) => eachChangedAfter(store, 'holdfast/', 0, visit)],
])('walks each key of %s about twice', async (_, keyOf, scan) => {
  const keys = times(16_384, keyOf);
  const { model, store } = shardWith(keys);
  const visited: string[] = [];
  await scan(store, ({ key }) => visited.push(key));
  expect(visited).toEqual(keys);
  expect(model.reads.keysWalked).toBeLessThan(2.1 * keys.length);
});

it('passes the first entries of a long trail without walking the others', async () => {
  const keys = times(10_000, (i) => trailKey(TERM, 900 + i));
  const { model, store } = shardWith(keys);
  let next = '';
  for await (const key of passEntries(store, keys[0], model.modRevision(keys[700]))) next = key;
  expect(next).toBe(keys[701]);
  expect(model.reads.keysWalked).toBeLessThan(700 + LIMITS.trailPageKeys);
});

it('returns every key once, whatever the gaps, while keys are appended', async () => {
  const gaps = fc.array(fc.constantFrom(1, 1, 1, 2, 9, 100_000), { maxLength: 30 });
  const steps = fc.array(fc.tuple(gaps, fc.integer({ min: 1, max: 20 })));
  const property = fc.property(steps, fc.boolean(), async (drawn, expectsMore) => {
    const { store, put } = shardWith([journalKey('2', 1)]);
    const pager = pagerOf(store, journalKey(TERM, 1), prefixEnd(journalPrefix(TERM)), { expectsMore });
    const unread: string[] = [];
    let seq = 0;
    for (const [appended, limit] of drawn) {
      const keys = appended.map((gap) => journalKey(TERM, (seq += gap)));
      keys.forEach(put);
      unread.push(...keys);
      const { entries, more } = await pager.next(limit);
      expect(entries.map(({ key }) => key)).toEqual(unread.splice(0, entries.length));
      expect(more ? entries.length > 0 : unread.length === 0).toBe(true);
    }
  });
  await fc.assert(property, RUNS);
});

it('finds the first key of every term, while terms appear, are trimmed and vanish', async () => {
  const change = fc.record({ term: fc.nat(25), first: fc.nat(60), count: fc.constantFrom(0, 1, 15, 16, 40) });
  const property = fc.property(fc.array(fc.array(change)), async (rounds) => {
    const { model, store, put } = shardWith([]);
    const finder = new TermFinder(store, JOURNAL_PREFIX);
    const expected = new Map<string, string>();
    for (const changes of rounds) {
      for (const { term, first, count } of changes) {
        const prefix = journalPrefix(`t${term}`);
        model.txn({ compares: [], changes: [{ delete: prefix, upTo: prefixEnd(prefix) }] }, 'test');
        times(count, (i) => put(journalKey(`t${term}`, first + i)));
        if (count === 0) expected.delete(prefix);
        else expected.set(prefix, journalKey(`t${term}`, first));
      }
      const { terms } = await finder.find();
      expect(new Map([...terms].map(([prefix, { key }]) => [prefix, key]))).toEqual(expected);
    }
  });
  await fc.assert(property, RUNS);
});

it.each([40, 400])('finds %i terms again with few requests, and walks no journal', async (count) => {
  const lengthOf = (i: number): number => (i % (count / 4) === 7 ? 2_000 : 1);
  const keys = times(count, (i) => times(lengthOf(i), (seq) => journalKey(`t${1_000 + i}`, seq)));
  const { model, store } = shardWith(keys.flat());
  const finder = new TermFinder(store, JOURNAL_PREFIX);
  await finder.find();
  Object.assign(model.reads, { requests: 0, keysWalked: 0 });
  expect((await finder.find()).terms.size).toBe(count);
  expect(model.reads.requests).toBeLessThanOrEqual(5 + count / LIMITS.termSearchKeys);
  expect(model.reads.keysWalked).toBeLessThanOrEqual(count + 4 * LIMITS.termSearchKeys);
});
