/** Tests the lock list's URL parameters, order and pages. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import {
  arrange,
  type ListedLock,
  readView,
  sortedBy,
  writeView,
} from '../../src/console/state/lock-list.ts';
import { pageOf } from '../../src/console/state/sections.ts';

const view = (query: string) => readView(new URLSearchParams(query));

function lock(name: string, owner: string, expiresInMs: number, more: Partial<ListedLock> = {}): ListedLock {
  const holders = [{ owner, expiresInMs, fencingToken: 1, mode: 'exclusive' as const }];
  return { name, held: true, mode: 'exclusive' as const, holders, queueLength: 0, ...more };
}

const LOCKS = [
  lock('job-10', 'ann', 30, { heldMs: 5, mode: 'shared' }),
  lock('job-9', '', 200, { queueLength: 12 }),
  lock('Job-2', 'bob', 1_000, { heldMs: 70, queueLength: 3 }),
];

test.each([
  ['', 'Job-2 job-9 job-10'],
  ['sort=-name', 'job-10 job-9 Job-2'],
  ['sort=holder', 'job-10 Job-2 job-9'],
  ['sort=-holder', 'Job-2 job-10 job-9'],
  ['sort=-held', 'Job-2 job-10 job-9'],
  ['sort=left', 'job-10 job-9 Job-2'],
  ['sort=-waiting', 'job-9 Job-2 job-10'],
  ['mode=shared', 'job-10'],
  ['sort=-constructor&mode=x&waiters=1&page=-1', 'Job-2 job-9 job-10'],
])('?%s lists %s', (query, names) => {
  expect(arrange(LOCKS, view(query)).map(({ name }) => name)).toEqual(names.split(' '));
});

test('every view survives being written to the URL', async () => {
  const value = fc.oneof(fc.string(), fc.constantFrom('true', '-held', 'left', '-name', 'shared', '7', '0'));
  const names = fc.constantFrom(...Object.keys(writeView(view(''))));
  const property = fc.property(fc.dictionary(names, value), (parameters) => {
    const read = readView(new URLSearchParams(parameters));
    expect(view(new URLSearchParams(writeView(read)).toString())).toEqual(read);
  });
  await fc.assert(property);
});

test('choosing a column goes to the first page, and choosing it again reverses the order', () => {
  const once = sortedBy(view('page=3&prefix=a'), 'waiting');
  expect(writeView(once)).toMatchObject({ sort: '-waiting', page: '', prefix: 'a' });
  expect(writeView(sortedBy(once, 'waiting'))).toMatchObject({ sort: 'waiting' });
});

test('the pages contain every lock once, and a page past the end is the last one', () => {
  const locks = Array.from({ length: 101 }, (_, i) => lock(`l-${i}`, '', 1));
  expect([1, 2, 3].flatMap((page) => pageOf(locks, page).items)).toEqual(locks);
  expect(pageOf(locks, 9)).toEqual({ items: [locks[100]], page: 3, pages: 3 });
  expect(pageOf([], 2)).toEqual({ items: [], page: 1, pages: 1 });
});
