import { expect, it } from 'vitest';
import { BackgroundTasks } from '../../../src/worker/maintenance/background-tasks.ts';
import { LeaderRegion, regionOfOwners } from '../../../src/worker/maintenance/leader-region.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import { NEW_SLOT } from '../../../src/storage/slots/records.ts';

it('moves the leader to the region of the owners, and reports its region if that fails', async () => {
  let at = 'eu';
  let rejects = true;
  const leader = {
    regions: async () => [at],
    moveTo: async (region: string) => {
      if (rejects) throw new Error('permission denied');
      at = region;
    },
  };
  const seen: unknown[] = [];
  const levels: string[] = [];
  const place = new LeaderRegion({ leader }, ['us', 'eu'], {
    leaderSeen: (...what) => void seen.push(what),
    log: (level) => void levels.push(level),
    tasks: new BackgroundTasks({ clock: { now: () => 0 }, log: () => {}, setFailing: () => {} }),
  });
  await place.check('us', 0);
  await place.check('us', LIMITS.leaderCheckMs - 1);
  await place.check('us', LIMITS.leaderCheckMs);
  rejects = false;
  await place.check('us', 2 * LIMITS.leaderCheckMs);
  await place.check(undefined, 2 * LIMITS.leaderCheckMs + 1);
  expect(seen).toEqual([
    [2, true],
    [2, true],
    [1, false],
    [0, false],
  ]);
  expect(levels).toEqual(['warn', 'debug', 'info']);
});

it('finds the region that owns the most slots', () => {
  const owned = ['a', 'b', 'b', 'dead', 'dead', 'dead', null].map((owner) => ({
    record: { ...NEW_SLOT, owner },
  }));
  const living = new Map([
    ['a', { region: 'us' }],
    ['b', { region: 'eu' }],
  ]);
  expect(regionOfOwners(owned, living)).toBe('eu');
  expect(regionOfOwners([], living)).toBeUndefined();
});
