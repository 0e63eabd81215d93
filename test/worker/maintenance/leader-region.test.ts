import { expect, it } from 'vitest';
import { LeaderRegion, regionOfOwners } from '../../../src/worker/maintenance/leader-region.ts';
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
  });
  await place.check('us');
  await place.check('us');
  rejects = false;
  await place.check('us');
  leader.regions = () => Promise.reject(new Error('no response'));
  await expect(place.check('us')).rejects.toThrow('no response');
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
