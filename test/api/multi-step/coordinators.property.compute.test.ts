/** The responses of coordinators, and what remains in the slots, under random faults (coordinator-world.ts). */
import { expect, test } from 'vitest';
import { testProperties } from './coordinator-properties.ts';
import { type Weather, World } from './coordinator-world.ts';

/** Every kind of fault, often. */
const ROUGH: Weather = {
  rejected: 0.05,
  unknown: 0.06,
  silent: 0.01,
  dropped: 0.06,
  late: 0.04,
  duplicated: 0.04,
  delayMs: 50,
  outages: 5,
  deaths: 1,
};

test('under frequent faults, every possible outcome occurs and is correct', async () => {
  const outcomes = new Map<string, number>();
  for (let seed = 1; seed <= 8; seed++) {
    const world = new World(seed, ROUGH);
    await world.run(3);
    expect(world.problems).toEqual([]);
    for (const [outcome, count] of world.outcomes)
      outcomes.set(outcome, (outcomes.get(outcome) ?? 0) + count);
  }
  const kinds: Readonly<Record<string, string>> = {
    open: 'done',
    acquire: 'done lock_held session_ended outcome_unknown shard_unavailable',
    'keep-alive': 'done shard_unavailable session_ended',
    end: 'done',
    batch: 'done lock_held shard_unavailable outcome_unknown',
    'batch in a session': 'done session_ended',
  };
  const missing = Object.entries(kinds).flatMap(([kind, codes]) =>
    codes.split(' ').filter((code) => !outcomes.has(`${kind} ${code}`)),
  );
  expect(missing).toEqual([]);
});

testProperties(16);
