import { expect, test } from 'vitest';
import { entryOf, revisionOf } from '../../../src/api/cache/entries.ts';
import { RecentStates, type RecentState } from '../../../src/api/cache/recent-states.ts';
import { LIMITS } from '../../../src/platform/limits.ts';

const FOUND_AT = 1_000;

function entry(revision: number, size = 1): Buffer {
  return entryOf(revision, 0, new Uint8Array(size), 0, size);
}

function state(revision: number, size = 1): RecentState {
  return { entry: entry(revision, size), since: FOUND_AT, isOwn: true };
}

test('an oversized state is not cached, and evicts the previous state', () => {
  const states = new RecentStates();
  states.add('one', state(1), FOUND_AT);
  states.add('one', state(2, 0), FOUND_AT);
  expect(states.get('one', FOUND_AT)).toBeUndefined();
  states.add('one', state(3), FOUND_AT);
  states.change('one', entry(4, 0));
  expect(states.get('one', FOUND_AT)).toBeUndefined();
});

test('a late response does not bring back an older state', () => {
  const states = new RecentStates();
  states.add('one', state(5), FOUND_AT);
  states.add('one', state(4), FOUND_AT);
  expect(revisionOf(states.get('one', FOUND_AT)!.entry)).toBe(5);
});

test('names beyond the limit are not cached until earlier ones have expired', () => {
  const states = new RecentStates();
  for (let i = 0; i <= LIMITS.cacheRecentNamesMax; i++) states.add(`name-${i}`, state(1), FOUND_AT);
  expect(states.get(`name-${LIMITS.cacheRecentNamesMax - 1}`, FOUND_AT)).toBeDefined();
  expect(states.get(`name-${LIMITS.cacheRecentNamesMax}`, FOUND_AT)).toBeUndefined();
  const later = FOUND_AT + LIMITS.cacheRenewMs;
  states.add('later', { ...state(1), since: later }, later);
  expect(states.get('later', later)).toBeDefined();
});
