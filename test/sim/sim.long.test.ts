import { expect, it } from 'vitest';
import type { ProfileName } from './profiles.ts';
import { PROFILE_NAMES, run } from './run.ts';
import { expectSeedsPass, QUICK_SEEDS } from './seeds.ts';

const profiles = PROFILE_NAMES.length;

it('the simulation keeps the contract with three seeds for each profile', () =>
  expectSeedsPass(QUICK_SEEDS, 3 * profiles - QUICK_SEEDS));

it('the simulation runs a seed the same way every time', async () => {
  const hashes = new Set<number>();
  for (const name of ['everything', 'waits'] satisfies ProfileName[]) {
    const first = await run(7, name);
    const second = await run(7, name);
    expect(second.hash).toBe(first.hash);
    expect(second.events).toBe(first.events);
    hashes.add(first.hash);
  }
  hashes.add((await run(8, 'waits')).hash);
  expect(hashes.size).toBe(3);
});

it('a client that wrongly says "sent once" causes unused claims, which expire on time', async () => {
  const { violations, history } = await run(3, 'calmSide');
  expect(violations).toEqual([]);
  expect(history.revived).toBeGreaterThan(0);
});

it('a wait with permits does not time out early when an older process joins', () =>
  expectSeedsPass(7, 1, 'upgrades'));

it('a shard can be added again while its removal is unfinished', () => expectSeedsPass(6, 1, 'shards'));

it('a paused process gives up its slots of a shard that was removed', () => expectSeedsPass(9, 1, 'shards'));

it('a finished move does not revive an old group checkpoint', () => expectSeedsPass(1, 1, 'races'));

it('claims expire while requests fill every round', () => expectSeedsPass(177, 1, 'herd'));

it('a wait that is sent again, or joins a session, may queue behind a herd', () =>
  expectSeedsPass(753, 1, 'herd'));
